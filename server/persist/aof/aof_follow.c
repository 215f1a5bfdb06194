/* Moves the append-only file when `dir` changes. The move takes effect at once and copies no data.
 *
 *      CONFIG SET dir /new
 *
 *      /new/appendonlydir:  a manifest, and symlinks to the files in /old    complete from now on
 *      /old/appendonlydir:  a symlink to that manifest                       for a start with the old dir
 *
 *      the next rewrite:    new files in /new; the old files become obsolete and are deleted with their links
 *
 * Invariant: at every moment of the move, a restart with either dir finds all acknowledged writes. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/persist/aof/aof_int.h"
#include "server/persist/persist.h"
#include <errno.h>

/* Makes `path` a symlink to `real`. Fails if something else already has that name. */
static int link_to(struct io *io, const char *real, const char *path) {
    struct buf there = {0};
    int error = strcmp(path, real) == 0 ? 0 : io_disk_symlink(io, real, path);
    if (error == -EEXIST && io_disk_readlink(io, path, &there) == 0 && strcmp(buf_cstr(&there), real) == 0)
        error = 0; /* left by an earlier attempt */
    buf_deinit(&there);
    return error;
}

static const char *name_at(const struct aof_manifest *m, int i) {
    if (i == 0) return m->base.name;
    if (i <= m->incr_count) return m->incrs[i - 1].name;
    i -= 1 + m->incr_count;
    return i < m->obsolete_count ? m->obsolete[i].name : m->kept[i - m->obsolete_count].name;
}
static int name_count(const struct aof_manifest *m) {
    return 1 + m->incr_count + m->obsolete_count + m->kept_count;
}

/* Creates a symlink in `to` for each file of the manifest. */
static int link_files(const struct aof_place *from, const struct aof_place *to,
                      const struct aof_manifest *m) {
    int error = 0;
    for (int i = 0; i < name_count(m) && error == 0; i++) {
        const char *name = name_at(m, i);
        if (name == NULL) continue;
        char *path = aof_path(to->folder, name), *real = aof_real_path(from, name);
        error = link_to(from->io, real, path);
        mem_free(path);
        mem_free(real);
    }
    return error;
}

/* Removes the symlinks that link_files made. Never removes a regular file. */
static void unlink_files(const struct aof_place *p, const struct aof_manifest *m) {
    for (int i = 0; i < name_count(m); i++) {
        struct buf target = {0};
        char *path = name_at(m, i) ? aof_path(p->folder, name_at(m, i)) : NULL;
        if (path && io_disk_readlink(p->io, path, &target) == 0) io_disk_unlink(p->io, path);
        mem_free(path);
        buf_deinit(&target);
    }
}

/* Atomically replaces the manifest in `from` by a symlink to the manifest in `to`. */
static int forward_manifest(const struct aof_place *from, const struct aof_place *to) {
    char *old = aof_path(from->folder, from->manifest), *temp = aof_path(from->folder, "temp-link"),
         *new = aof_path(to->folder, to->manifest);
    io_disk_unlink(from->io, temp);
    int error = io_disk_symlink(from->io, new, temp);
    if (error == 0) error = io_disk_rename(from->io, temp, old);
    if (error == 0) error = io_disk_sync_dir(from->io, from->folder);
    mem_free(old);
    mem_free(temp);
    mem_free(new);
    return error;
}

/* Whether `to` has a manifest that does not resolve to ours. It describes other data and must not be
 * overwritten. */
static bool is_taken(const struct aof_place *from, const struct aof_place *to) {
    char *path = aof_path(to->folder, to->manifest), *there = aof_real_path(to, to->manifest),
         *ours = aof_real_path(from, from->manifest);
    bool is = io_disk_exists(to->io, path) && strcmp(there, ours) != 0;
    mem_free(path);
    mem_free(there);
    mem_free(ours);
    return is;
}

static int prepare_destination(const struct aof *a, const struct aof_place *to) {
    int error = aof_folder_make(to);
    if (error == 0 && is_taken(&a->place, to)) error = -EEXIST;
    if (error == 0) error = link_files(&a->place, to, &a->manifest);
    if (error == 0) error = io_disk_sync_dir(to->io, to->root);
    return error == 0 ? aof_manifest_store(to, &a->manifest) : error;
}

/* Moves the append-only file to `to`, and on success swaps *to with a->place. No rewrite or deletion of
 * obsolete files may be running, since both store the manifest. */
static bool move(struct aof *a, struct aof_place *to, struct conf_error *err) {
    must(!a->rewrite && !a->deletion);
    int error = prepare_destination(a, to);
    if (error == -EEXIST)
        return conf_fail(err, "%s holds another append only file: move it away, or choose another folder",
                         to->folder);
    if (error < 0)
        return conf_fail(err, "the append only file cannot be moved to %s: %s", to->folder, strerror(-error));
    error = forward_manifest(&a->place, to);
    if (error < 0)
        log_warning(a->parts.log,
                    "The manifest in %s cannot be replaced by a link to the manifest in %s: %s. Remove it.",
                    a->place.folder, to->folder, strerror(-error));
    unlink_files(&a->place, &a->manifest);
    log_notice(a->parts.log,
               "The append only file moved to %s with dir. Its existing files stay in %s until the next "
               "rewrite.",
               to->folder, a->place.folder);
    struct aof_place old = a->place;
    a->place = *to;
    *to = old;
    return true;
}

/* Moves the file of a running server, which holds the lock of the old location. The new location is locked
 * before the old one is released. */
static bool move_locked(struct aof *a, struct aof_place *to, struct conf_error *err) {
    struct io_lockfile lock = {0};
    struct buf why = {0};
    bool ok = file_locks_acquire(&a->parts.persist->locks, &lock, to->folder, to->prefix, &why) ||
              conf_fail(err, "%s", buf_cstr(&why));
    ok = ok && move(a, to, err);
    io_lockfile_release(ok ? &a->lock : &lock);
    if (ok) a->lock = lock;
    buf_deinit(&why);
    return ok;
}

bool aof_come_home(struct aof *a, struct buf *why) {
    const struct aof_place *there = &a->place;
    struct io_lockfile lock = {0};
    if (!file_locks_acquire(&a->parts.persist->locks, &lock, there->folder, there->prefix, why)) return false;
    struct aof_place home;
    struct conf_error err;
    aof_place_init(&home, a->parts.io, *a->parts.dir, a->conf.folder_name, a->conf.file_name);
    bool ok = move(a, &home, &err);
    io_lockfile_release(ok ? &lock : &a->lock);
    if (!ok) {
        a->lock = lock;
        log_warning(a->parts.log, "%s: it stays in %s", err.text, there->folder);
    }
    aof_place_deinit(&home);
    return true;
}

/* With appendonly no, nothing is moved. Only reads the manifest in `to`, so that files created later get
 * unused sequence numbers. */
static bool move_while_off(struct aof *a, struct aof_place *to, struct conf_error *err) {
    struct aof_manifest there = {0};
    const char *reason = aof_manifest_load(to, &there);
    if (reason) return conf_fail(err, "the AOF manifest in %s cannot be read: %s", to->folder, reason);
    struct aof_place old = a->place;
    a->place = *to;
    *to = old;
    a->strange = aof_manifest_last(&there);
    aof_manifest_take(a, &there);
    return true;
}

/* While this server held no lock, another server may have used the file names that this server's manifest
 * would give out next. */
static bool has_other_manifest(const struct aof *a) {
    struct aof_manifest there = {0};
    if (a->state != AOF_OFF || a->lock.io || a->rewrite || a->deletion) return false;
    aof_manifest_load(&a->place, &there);
    bool is_other = there.base_seq > a->manifest.base_seq || there.incr_seq > a->manifest.incr_seq;
    aof_manifest_deinit(&there);
    return is_other;
}

bool aof_follow_dir(struct aof *a, struct conf_error *err) {
    if (a->parts.io == NULL || (strcmp(*a->parts.dir, a->place.root) == 0 && !has_other_manifest(a)))
        return true;
    bool busy = a->rewrite || a->deletion || (a->state != AOF_ON && a->state != AOF_OFF);
    if (busy) aof_rewrite_abort(a, "dir changes");
    if (busy)
        return conf_fail(err,
                         "a rewrite of the append only file was running and is being aborted: try again");
    struct aof_place to;
    aof_place_init(&to, a->parts.io, *a->parts.dir, a->conf.folder_name, a->conf.file_name);
    bool ok = a->state == AOF_ON ? move_locked(a, &to, err) : move_while_off(a, &to, err);
    aof_place_deinit(&to);
    return ok;
}
