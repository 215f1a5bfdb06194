/* Each file must have the manifest's size and checksum, and each RDB file must be readable to its end. */
#include "utils/check_backup.h"
#include "common/backup/manifest.h"
#include "utils/check_rdb.h"
#include <stdio.h>
#include <sys/stat.h>

static bool is_folder(const char *path) {
    struct stat file;
    return stat(path, &file) == 0 && S_ISDIR(file.st_mode);
}

bool check_backup_is_one(const char *path) {
    const char *slash = strrchr(path, '/');
    return is_folder(path) || strcmp(slash ? slash + 1 : path, BACKUP_MANIFEST_NAME) == 0;
}

static bool check_file(const struct backup_file *file, const char *folder, bool describe) {
    struct buf text = {0};
    bool ok = backup_file_verify(file, folder, NULL, NULL, &text);
    if (ok) buf_printf(&text, "%s/%s", folder, file->name);
    printf("%s%s\n", buf_cstr(&text), ok ? " has the manifest's checksum" : "");
    if (ok && file->kind == BACKUP_DATA)
        ok = check_rdb_file(&(struct check_rdb){.describe = describe}, buf_cstr(&text));
    buf_deinit(&text);
    return ok;
}

static bool has_kind(const struct backup_manifest *manifest, enum backup_kind kind) {
    for (unsigned i = 0; i < manifest->count; i++)
        if (manifest->files[i].kind == kind && manifest->files[i].bytes) return true;
    return false;
}

bool check_backup(const char *path, bool describe) {
    struct backup_manifest manifest = {0};
    struct buf folder = {0}, error = {0};
    const char *slash = strrchr(path, '/');
    uint64_t keys = 0;
    buf_append_slice(&folder, is_folder(path) ? slice_of(path)
                              : slash         ? (struct slice){path, (size_t)(slash - path)}
                                              : SLICE("."));
    bool has_manifest = backup_manifest_read(&manifest, buf_cstr(&folder), &error), ok = has_manifest;
    for (unsigned i = 0; has_manifest && i < manifest.count; i++) {
        ok &= check_file(&manifest.files[i], buf_cstr(&folder), describe);
        keys += manifest.files[i].keys;
    }
    if (ok && !has_kind(&manifest, BACKUP_USERS)) puts("The backup has no users.");
    if (ok && !has_kind(&manifest, BACKUP_OPTIONS)) puts("The backup has no options.");
    if (ok)
        printf("The backup is complete and sound: %llu keys.\n", (unsigned long long)keys);
    else
        puts(has_manifest ? "The backup is damaged." : buf_cstr(&error));
    backup_manifest_deinit(&manifest);
    buf_deinit(&folder);
    buf_deinit(&error);
    return ok;
}
