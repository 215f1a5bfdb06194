/* Detects append-only files that are moved, deleted or replaced under a running server. Without this check
 * the server would keep acknowledging writes to a file that no restart reads.
 *
 *      after each fsync ─► does the incremental file's name still lead to our file, and is it long enough?
 *                          once a second also: the manifest, the base, the incremental file's first bytes
 *               │ no
 *               ▼
 *      replies wait ─► a new base and incremental file are written from memory ─► replies are released
 *
 * Files found in the place of ours may be valuable and are kept. The checks run on the event loop's thread:
 * on a local disk, names and first pages that are read this often stay cached. On a network file system they
 * could block, so they are skipped there. */
#include "common/base/mem.h"
#include "server/persist/aof/aof_int.h"
#include <fcntl.h>

#define SECOND_US 1000000

void aof_watch_begin(struct aof *a, const char *path) {
    struct aof_watch *w = &a->watch;
    struct io *io = a->parts.io;
    aof_watch_end(a);
    if (!io_disk_is_remote(io, path)) io_disk_identify(io, path, &w->file);
    w->path = mem_strdup(path);
    w->looked_us = io_now_us(io);
}

void aof_watch_end(struct aof *a) {
    mem_free(a->watch.path);
    a->watch = (struct aof_watch){0};
}

/* Whether the file's first bytes have changed: it was overwritten, or it was truncated and our later writes
 * now follow a hole. */
static bool head_has_changed(struct aof *a) {
    struct aof_watch *w = &a->watch;
    char head[AOF_HEAD_BYTES];
    ssize_t len = io_disk_read(a->parts.io, a->fd, head, sizeof(head), 0);
    if (len < (ssize_t)w->head_len || memcmp(head, w->head, w->head_len) != 0) return true;
    if (len > 0) memcpy(w->head, head, (size_t)len);
    w->head_len = len > 0 ? (size_t)len : 0;
    return len > 0 && head[0] == 0;
}

/* Whether the path still names our incremental file, at its full length. Our writes make a truncated file
 * long again, so its first bytes are checked whenever it should have grown. */
static bool increment_is_intact(struct aof *a) {
    struct aof_watch *w = &a->watch;
    const struct aof_room *room = &a->journal.room;
    struct io_file_id there;
    if (io_disk_identify(a->parts.io, w->path, &there) < 0) return false;
    if (there.device != w->file.device || there.number != w->file.number) return false;
    int64_t least = room->next_end > room->end ? room->next_end : room->end;
    if (least < a->journal.size) least = a->journal.size;
    if (there.size < least) return false;
    if (least == w->least) return true;
    w->least = least;
    return !head_has_changed(a);
}

/* Whether the manifest on disk names our files, and the base exists. */
static bool manifest_is_intact(const struct aof *a) {
    struct aof_manifest there = {0};
    const struct aof_manifest *m = &a->manifest;
    bool is = aof_manifest_load(&a->place, &there) == NULL && there.incr_count == m->incr_count;
    is = is && (there.base.name == NULL) == (m->base.name == NULL);
    is = is && (m->base.name == NULL || strcmp(there.base.name, m->base.name) == 0);
    for (int i = 0; is && i < m->incr_count; i++)
        is = strcmp(there.incrs[i].name, m->incrs[i].name) == 0;
    aof_manifest_deinit(&there);
    char *base = m->base.name ? aof_path(a->place.folder, m->base.name) : NULL;
    is = is && (base == NULL || io_disk_exists(a->parts.io, base));
    mem_free(base);
    return is;
}

bool aof_in_place(void *aof) {
    struct aof *a = aof;
    struct aof_watch *w = &a->watch;
    int64_t now_us = io_now_us(a->parts.io);
    if (!w->file.plain || !a->published) return true;
    if (!increment_is_intact(a)) return false;
    /* A rewrite or the deletion of obsolete files stores manifests itself, so the one on disk may differ from
     * ours. */
    if (now_us - w->looked_us < SECOND_US || a->rewrite || a->deletion) return true;
    w->looked_us = now_us;
    return !head_has_changed(a) && manifest_is_intact(a);
}

/* Makes sure that the files now in the directory are not overwritten and their names are not reused. */
static void preserve_foreign_files(struct aof *a) {
    struct aof_manifest there = {0};
    aof_manifest_load(&a->place, &there);
    a->strange = true;
    a->aside = false;
    if (there.base_seq > a->manifest.base_seq) a->manifest.base_seq = there.base_seq;
    if (there.incr_seq > a->manifest.incr_seq) a->manifest.incr_seq = there.incr_seq;
    aof_manifest_deinit(&there);
}

void aof_is_lost(struct aof *a) {
    log_warning(a->parts.log,
                "The append only file in %s was moved, deleted or replaced while it was written. It is being "
                "rewritten from memory; replies to writes wait until that is done.",
                a->place.folder);
    aof_unpublish(a);
    aof_rewrite_abort(a, "the files were moved");
    preserve_foreign_files(a);
}

void aof_check_files(struct aof *a) {
    a->watch.looked_us -= SECOND_US;
    if (a->state == AOF_ON && !aof_in_place(a)) aof_is_lost(a);
}
