/* Gives one process at a time exclusive use of a path: a Unix socket, a snapshot or an append-only file.
 *
 *      dump.rdb ──► .dump.rdb.lock    has a kernel lock, which is released however the process ends;
 *                                     its contents describe the holder
 *
 * Only the lock counts, never the existence of the file, so a file left by a killed process is simply taken
 * over. Process ids mean nothing in another container and are used only in messages. These functions block
 * briefly: call them at startup, for an operator's command, or on a helper thread. */
#ifndef TORC_IO_LOCKFILE_H
#define TORC_IO_LOCKFILE_H

#include "common/base/buf.h"
#include "common/io/io.h"

/* A zeroed struct holds no lock. */
struct io_lockfile {
    struct io *io; /* borrowed; NULL: nothing is held */
    char *path;    /* of the lock; owned */
    int fd;
};

enum io_lockfile_result {
    IO_LOCKFILE_ACQUIRED,
    IO_LOCKFILE_BUSY,        /* held by another process, which `other` describes */
    IO_LOCKFILE_UNAVAILABLE, /* locking does not work here, so the path is unprotected; `other` says why */
};

/* Locks `path`, whose directory must exist, for the holder `self` ("pid 7, port 6379"). *lockfile must be
 * empty, and stays empty unless the lock is acquired. Details of a failure are appended to *other. */
enum io_lockfile_result io_lockfile_acquire(struct io_lockfile *lockfile, struct io *io, const char *path,
                                            const char *self, struct buf *other);
/* Releases the lock and deletes its file. Does nothing if no lock is held. */
void io_lockfile_release(struct io_lockfile *lockfile);
/* Whether this is the lock of `path`, and its file is still in place for other processes to find. */
bool io_lockfile_holds(const struct io_lockfile *lockfile, const char *path);
/* Updates the holder's description. */
void io_lockfile_set_holder(struct io_lockfile *lockfile, const char *self);

/* Appends this server's description: "pid 7 on host db1, port 6379". */
void io_lockfile_describe_self(struct buf *out, int port);

#endif
