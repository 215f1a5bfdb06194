/* Wraps the lock files of common/io/io_lockfile.h with this server's description and messages. See
 * file_locks.h. */
#include "server/persist/files/file_locks.h"

void file_locks_init(struct file_locks *locks, struct io *io, struct logger *log, int port) {
    *locks = (struct file_locks){.io = io, .log = log};
    io_lockfile_describe_self(&locks->self, port);
}

void file_locks_set_port(struct file_locks *locks, int port) {
    buf_clear(&locks->self);
    io_lockfile_describe_self(&locks->self, port);
}

void file_locks_deinit(struct file_locks *locks) {
    buf_deinit(&locks->self);
}

static void log_unavailable_once(struct file_locks *locks, const char *path, const char *reason) {
    if (locks->logged_unavailable) return;
    locks->logged_unavailable = true;
    log_notice(locks->log, "%s cannot be locked (%s): nothing prevents another server from writing to it",
               path, reason);
}

bool file_locks_acquire(struct file_locks *locks, struct io_lockfile *lock, const char *folder,
                        const char *name, struct buf *why) {
    struct buf path = {0}, other = {0};
    buf_printf(&path, "%s/%s", folder, name);
    enum io_lockfile_result outcome =
        io_lockfile_acquire(lock, locks->io, buf_cstr(&path), buf_cstr(&locks->self), &other);
    if (outcome == IO_LOCKFILE_BUSY)
        buf_printf(why, "%s belongs to another server (%s)", buf_cstr(&path), buf_cstr(&other));
    if (outcome == IO_LOCKFILE_UNAVAILABLE) log_unavailable_once(locks, buf_cstr(&path), buf_cstr(&other));
    buf_deinit(&path);
    buf_deinit(&other);
    return outcome != IO_LOCKFILE_BUSY;
}

bool file_locks_holds(const struct io_lockfile *lock, const char *folder, const char *name) {
    struct buf path = {0};
    buf_printf(&path, "%s/%s", folder, name);
    bool held = io_lockfile_holds(lock, buf_cstr(&path));
    buf_deinit(&path);
    return held;
}
