/* A name on the disk that belongs to one process at a time: a socket, a snapshot, an append-only file.
 *
 *      dump.rdb ──► .dump.rdb.lock    locked by the kernel, which lets go however the process ends;
 *                                     what stands in it names the holder to others
 *
 * What counts is the lock, never that the file is there: one that a killed process left is taken over, and
 * process ids, which mean nothing in another container, are only shown. Blocking, for a moment: at the start,
 * at an operator's word, or by a helper thread. */
#ifndef TORC_IO_LOCKFILE_H
#define TORC_IO_LOCKFILE_H

#include "common/base/buf.h"
#include "common/io/io.h"

/* Zero-initialised is empty: it holds nothing. */
struct io_lockfile {
    struct io *io; /* borrowed; NULL: nothing is held */
    char *path;    /* of the lock; owned */
    int fd;
};

enum io_lockfile_result {
    IO_LOCKFILE_ACQUIRED,
    IO_LOCKFILE_BUSY,        /* by another process, which `other` names: "pid 7, port 6379" */
    IO_LOCKFILE_UNAVAILABLE, /* there is no lock to be had here, and `other` says why: nobody is kept out */
};

/* Claims `path`, whose folder is there, for `self` ("pid 7, port 6379"). *c is empty, and stays so unless the
 * claim is held. Appends to *other. */
enum io_lockfile_result io_lockfile_acquire(struct io_lockfile *c, struct io *io, const char *path,
                                            const char *self, struct buf *other);
/* Lets go of it, and takes the lock's file away; nothing if it is empty. */
void io_lockfile_release(struct io_lockfile *c);
/* Whether it holds `path`, by a lock that others still meet. */
bool io_lockfile_holds(const struct io_lockfile *c, const char *path);
/* The holder is called otherwise from now on. */
void io_lockfile_set_holder(struct io_lockfile *c, const char *self);

/* "pid 7 on host db1, port 6379": what a server calls itself. */
void io_lockfile_describe_self(struct buf *out, int port);

#endif
