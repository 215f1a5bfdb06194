/* Lock files (see io_lockfile.h).
 *
 * Releasing a lock also deletes its file. So after locking, we check that the path still names the file that
 * we opened: the previous holder may have deleted it between our open and our lock. */
#include "common/io/io_lockfile.h"
#include "common/base/mem.h"
#include "common/io/io_file.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define FILE_MODE  0644
#define TRIES      100
#define NAME_BYTES 400

static char *lock_path(const char *path) {
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    struct buf lock = {0};
    buf_append(&lock, path, (size_t)(name - path));
    buf_printf(&lock, ".%s.lock", name);
    return (char *)buf_cstr(&lock); /* the buffer's memory, for mem_free */
}

/* Another user's lock file may be read-only, or, in a sticky directory like /tmp, impossible to open with
 * O_CREAT. A read-only descriptor is enough to lock it. */
static int open_lock(struct io *io, const char *path) {
    int fd = io_disk_open(io, path, O_RDWR | O_CREAT, FILE_MODE);
    int read_only = fd == -EACCES ? io_disk_open(io, path, O_RDONLY, 0) : fd;
    return read_only == -ENOENT ? fd : read_only; /* the folder cannot be written */
}

static void write_name(struct io_lockfile *lockfile, const char *self) {
    /* On a full disk the lock still works; other processes just cannot name its holder. */
    if (io_disk_write(lockfile->io, lockfile->fd, self, strlen(self), 0) >= 0)
        io_disk_truncate(lockfile->io, lockfile->fd, (int64_t)strlen(self));
}

static void read_name(struct io *io, int fd, struct buf *out) {
    char name[NAME_BYTES];
    ssize_t len = io_disk_read(io, fd, name, sizeof(name), 0);
    if (len <= 0) buf_append_str(out, "an unidentified process");
    for (ssize_t i = 0; i < len; i++)
        buf_append_char(out, name[i] >= ' ' && name[i] < 127 ? name[i] : '?');
}

enum io_lockfile_result io_lockfile_acquire(struct io_lockfile *lockfile, struct io *io, const char *path,
                                            const char *self, struct buf *other) {
    char *lock = lock_path(path);
    int error = -ELOOP;
    for (int i = 0; i < TRIES && error == -ELOOP; i++) {
        int fd = open_lock(io, lock);
        error = fd < 0 ? fd : io_disk_lock(io, fd);
        if (error == -EWOULDBLOCK) read_name(io, fd, other);
        if (error == 0 && !io_disk_is_at(io, fd, lock)) error = -ELOOP;
        if (error == 0) {
            *lockfile = (struct io_lockfile){io, lock, fd};
            write_name(lockfile, self);
            return IO_LOCKFILE_ACQUIRED;
        }
        if (fd >= 0) io_disk_close(io, fd);
    }
    mem_free(lock);
    if (error == -EWOULDBLOCK) return IO_LOCKFILE_BUSY;
    buf_append_str(other, strerror(-error));
    return IO_LOCKFILE_UNAVAILABLE;
}

void io_lockfile_release(struct io_lockfile *lockfile) {
    if (lockfile->io == NULL) return;
    if (io_disk_is_at(lockfile->io, lockfile->fd, lockfile->path))
        io_disk_unlink(lockfile->io, lockfile->path);
    io_disk_close(lockfile->io, lockfile->fd);
    mem_free(lockfile->path);
    *lockfile = (struct io_lockfile){0};
}

bool io_lockfile_holds(const struct io_lockfile *lockfile, const char *path) {
    if (lockfile->io == NULL) return false;
    char *lock = lock_path(path);
    bool is = strcmp(lock, lockfile->path) == 0 && io_disk_is_at(lockfile->io, lockfile->fd, lock);
    mem_free(lock);
    return is;
}

void io_lockfile_set_holder(struct io_lockfile *lockfile, const char *self) {
    if (lockfile->io) write_name(lockfile, self);
}

void io_lockfile_describe_self(struct buf *out, int port) {
    char host[256] = "";
    if (gethostname(host, sizeof(host) - 1) != 0 || host[0] == 0) snprintf(host, sizeof(host), "?");
    buf_printf(out, "pid %d on host %s, port %d", (int)getpid(), host, port);
}
