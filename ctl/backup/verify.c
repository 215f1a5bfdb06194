/* Verifies a backup as torc-check does, but keeps the event loop turning, and prints only its progress. */
#include "common/backup/manifest.h"
#include "ctl/backup/take.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/rdb_input.h"

struct verification {
    struct ctl *ctl;
    struct progress progress;
    struct rdb_input *rdb; /* NULL unless the file holds data */
    uint64_t bytes_left;   /* of the file, by the manifest */
};

/* A file that is too long is left to the check of its size. */
static void on_bytes(void *arg, struct slice bytes) {
    struct verification *v = arg;
    struct io *io = v->ctl->link.io;
    io_turn(io, 0);
    progress_update(&v->progress, v->progress.done + bytes.len, v->progress.total, io_now_us(io));
    if (bytes.len > v->bytes_left) v->rdb = NULL;
    if (v->rdb == NULL || v->rdb->ended || v->ctl->error[0]) return;
    v->bytes_left -= bytes.len;
    (void)rdb_input_add(v->rdb, bytes, v->bytes_left);
}

static bool verify_file(struct verification *v, const char *folder, const struct backup_file *file) {
    struct ctl *c = v->ctl;
    struct rdb_input rdb;
    struct buf error = {0};
    rdb_input_init(&rdb, c, &(struct rdb_input_conf){.name = file->name, .slots = &file->slots});
    v->rdb = file->kind == BACKUP_DATA ? &rdb : NULL;
    v->bytes_left = file->bytes;
    if (!backup_file_verify(file, folder, on_bytes, v, &error))
        ctl_error(c, "%s", buf_cstr(&error));
    else if (file->kind == BACKUP_DATA && !(rdb.ended && rdb.counts.keys == file->keys))
        ctl_error(c, "%s/%s does not have the manifest's %llu keys", folder, file->name,
                  (unsigned long long)file->keys);
    v->rdb = NULL;
    rdb_input_deinit(&rdb);
    buf_deinit(&error);
    return c->error[0] == '\0';
}

bool backup_verify(struct ctl *c, const char *path) {
    struct verification v = {.ctl = c};
    struct backup_manifest manifest = {0};
    struct buf error = {0};
    uint64_t total = 0;
    bool ok = backup_manifest_read(&manifest, path, &error) || ctl_error(c, "%s", buf_cstr(&error));
    for (unsigned i = 0; i < manifest.count; i++)
        total += manifest.files[i].bytes;
    progress_begin(&v.progress, c, "Verifying", PROGRESS_BYTES, 0, total, io_now_refresh(c->link.io));
    for (unsigned i = 0; ok && i < manifest.count; i++)
        ok = verify_file(&v, path, &manifest.files[i]);
    progress_end(&v.progress, io_now_us(c->link.io));
    backup_manifest_deinit(&manifest);
    buf_deinit(&error);
    return ok;
}
