/* A backup gets its final name only when it is verified, and loses it before its first file is removed. So
 * a run may be killed at any point: what it leaves is either whole or named ".partial". */
#include "ctl/backup/archive.h"
#include "common/backup/manifest.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/io/io_private_file.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#define PARTIAL      ".partial"
#define ORIGIN_NAME  "origin"
#define GOOD_NAME    "good"
#define TIME_PATTERN "-[0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]T[0-9][0-9][0-9][0-9][0-9][0-9]Z-[1-9]*"
#define OPEN_FOLDER  (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

enum entry_kind { ENTRY_FOREIGN, ENTRY_PARTIAL, ENTRY_NOT_GOOD, ENTRY_GOOD };

struct entry {
    char path[PATH_MAX];
    unsigned long long number;
    enum entry_kind kind;
};

struct entries {
    struct entry *all; /* owned; the newest first */
    size_t count;
};

void archive_format_time(int64_t wall_us, char out[ARCHIVE_TIME_BYTES]) {
    time_t seconds = (time_t)(wall_us / 1000000);
    struct tm parts;
    must(gmtime_r(&seconds, &parts) && strftime(out, ARCHIVE_TIME_BYTES, "%Y%m%dT%H%M%SZ", &parts));
}

/* --- listing --- */

static enum entry_kind kind_of(int fd, const struct backup_set *set) {
    char origin[sizeof(set->origin)] = "";
    int origin_fd = openat(fd, ORIGIN_NAME, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    bool is_ours = origin_fd >= 0 && read(origin_fd, origin, sizeof(origin) - 1) > 0 &&
                   strcmp(origin, set->origin) == 0 && faccessat(fd, BACKUP_MANIFEST_NAME, F_OK, 0) == 0;
    if (origin_fd >= 0) close(origin_fd);
    return !is_ours ? ENTRY_FOREIGN : faccessat(fd, GOOD_NAME, F_OK, 0) == 0 ? ENTRY_GOOD : ENTRY_NOT_GOOD;
}

static void add_entry(struct entries *list, const char *folder, const char *name,
                      const struct backup_set *set) {
    struct entry e = {.kind = ENTRY_FOREIGN};
    size_t len = strlen(set->name);
    char *suffix;
    if (strncmp(name, set->name, len) != 0 || fnmatch(TIME_PATTERN, name + len, 0) != 0) return;
    e.number = strtoull(name + len + ARCHIVE_TIME_BYTES + 1, &suffix, 10);
    if (e.number > INT64_MAX || (suffix[0] && strcmp(suffix, PARTIAL) != 0)) return;
    snprintf(e.path, sizeof(e.path), "%s/%s", folder, name);
    int fd = open(e.path, OPEN_FOLDER);
    if (fd >= 0) {
        e.kind = suffix[0] ? ENTRY_PARTIAL : kind_of(fd, set);
        close(fd);
    }
    list->all = mem_realloc(list->all, (list->count + 1) * sizeof(e));
    list->all[list->count++] = e;
}

static int newest_first(const void *a, const void *b) {
    unsigned long long x = ((const struct entry *)a)->number, y = ((const struct entry *)b)->number;
    return (x < y) - (x > y);
}

/* Sets errno on failure. */
static bool list_entries(struct entries *list, const char *folder, const struct backup_set *set) {
    DIR *dir = opendir(folder);
    if (dir == NULL) return false;
    for (const struct dirent *found; (found = readdir(dir)) != NULL;)
        add_entry(list, folder, found->d_name, set);
    closedir(dir);
    if (list->count) qsort(list->all, list->count, sizeof(*list->all), newest_first);
    return true;
}

bool archive_find_good(const char *folder, const struct backup_set *set, char path[PATH_MAX],
                       uint64_t *created_s) {
    struct entries list = {0};
    struct backup_manifest manifest = {0};
    struct buf error = {0};
    size_t i = 0;
    (void)list_entries(&list, folder, set);
    while (i < list.count && list.all[i].kind != ENTRY_GOOD)
        i++;
    bool found = i < list.count && backup_manifest_read(&manifest, list.all[i].path, &error);
    if (found) memcpy(path, list.all[i].path, PATH_MAX);
    *created_s = manifest.created_s;
    backup_manifest_deinit(&manifest);
    buf_deinit(&error);
    mem_free(list.all);
    return found;
}

/* --- removing --- */

/* Removes the files in a folder, and the folder. It follows no link and enters no subfolder. */
static bool remove_folder(const char *path) {
    int fd = open(path, OPEN_FOLDER);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (dir == NULL) {
        if (fd >= 0) close(fd);
        return false;
    }
    for (const struct dirent *found; (found = readdir(dir)) != NULL;)
        unlinkat(fd, found->d_name, 0); /* rmdir fails if any stays */
    closedir(dir);
    return rmdir(path) == 0;
}

/* A failure does not make the new backup worse, so it is only a warning. */
static void remove_entry(const struct archive *a, const struct entry *e) {
    char partial[PATH_MAX + sizeof(PARTIAL)];
    snprintf(partial, sizeof(partial), "%s%s", e->path, e->kind == ENTRY_PARTIAL ? "" : PARTIAL);
    if (rename(e->path, partial) == 0 && remove_folder(partial))
        ctl_say(a->ctl, "Removed %s.\n", e->path);
    else
        fprintf(stderr, "Warning: %s cannot be removed: %s.\n", e->path, strerror(errno));
}

void archive_end(struct archive *a, unsigned keep) {
    struct entries list = {0};
    unsigned complete = 0, good = 0;
    must(keep > 0);
    if (a->lock_fd < 0) return;
    (void)list_entries(&list, a->folder, a->set);
    for (size_t i = 0; i < list.count; i++) {
        enum entry_kind kind = list.all[i].kind;
        complete += kind >= ENTRY_NOT_GOOD;
        good += kind == ENTRY_GOOD;
        if (kind == ENTRY_PARTIAL || (kind == ENTRY_NOT_GOOD && complete > 1) ||
            (kind == ENTRY_GOOD && good > keep))
            remove_entry(a, &list.all[i]);
    }
    mem_free(list.all);
    close(a->lock_fd);
}

/* --- a new backup --- */

static bool disk_error(const struct archive *a, const char *path, int code) {
    return ctl_error(a->ctl, "%s: %s", path, strerror(code));
}

static bool lock(struct archive *a) {
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/.%s.lock", a->folder, a->set->name);
    int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0) return disk_error(a, a->folder, errno);
    if (flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK) {
        close(fd);
        return ctl_error(a->ctl, "another torc-ctl is writing a backup to %s", a->folder);
    }
    a->lock_fd = fd;
    return true;
}

bool archive_begin(struct archive *a, struct ctl *c, const char *folder, const struct backup_set *set) {
    struct entries list = {0};
    char now[ARCHIVE_TIME_BYTES];
    *a = (struct archive){.ctl = c, .folder = folder, .set = set, .lock_fd = -1};
    if (!lock(a)) return false;
    if (!list_entries(&list, folder, set)) return disk_error(a, folder, errno);
    for (size_t i = 0; i < list.count; i++)
        if (list.all[i].kind == ENTRY_PARTIAL) remove_entry(a, &list.all[i]);
    archive_format_time(io_wall_us(c->link.io), now);
    snprintf(a->name, sizeof(a->name), "%s-%s-%llu", set->name, now, list.count ? list.all->number + 1 : 1);
    snprintf(a->path, sizeof(a->path), "%s/%s", folder, a->name);
    mem_free(list.all);
    return snprintf(a->partial, sizeof(a->partial), "%s/%s" PARTIAL, folder, a->name) < PATH_MAX ||
           disk_error(a, folder, ENAMETOOLONG);
}

static bool write_mark(const struct archive *a, const char *folder, const char *name, const char *text) {
    int code = io_private_file_replace(a->ctl->link.io, folder, name, slice_of(text));
    return code == 0 || disk_error(a, folder, code);
}

bool archive_publish(struct archive *a) {
    if (!write_mark(a, a->partial, ORIGIN_NAME, a->set->origin)) return false;
    int fd = open(a->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool ok =
        (fd >= 0 && rename(a->partial, a->path) == 0 && fsync(fd) == 0) || disk_error(a, a->path, errno);
    if (fd >= 0) close(fd);
    return ok;
}

bool archive_mark_good(struct archive *a) {
    int fd = open(a->path, OPEN_FOLDER);
    bool is_there = fd >= 0 && kind_of(fd, a->set) != ENTRY_FOREIGN;
    if (fd >= 0) close(fd);
    if (!is_there) return ctl_error(a->ctl, "%s is gone; the command must copy it, not move it", a->path);
    return write_mark(a, a->path, GOOD_NAME, "");
}
