/* The files that this server writes are its own: no other server may write to the same names. (A `dir` may be
 * shared under different ones.) */
#ifndef TORC_PERSIST_FILE_LOCKS_H
#define TORC_PERSIST_FILE_LOCKS_H

#include "common/base/log.h"
#include "common/io/io_lockfile.h"

struct file_locks {
    struct io *io; /* borrowed, as is the next */
    struct logger *log;
    struct buf self; /* how others are told who holds them */
    bool told;       /* that there are no locks to be had */
};

void file_locks_init(struct file_locks *locks, struct io *io, struct logger *log, int port);
void file_locks_set_port(struct file_locks *locks, int port); /* the names of what is held stay as they are */
void file_locks_deinit(struct file_locks *locks);

/* *c, which is empty, becomes the claim of folder/name. False: another server holds it, which *why names ("…
 * belongs to another server (pid 7 …)"). Where no lock can be had at all, *c stays empty and it is true; that
 * is logged once. */
bool file_locks_acquire(struct file_locks *locks, struct io_lockfile *c, const char *folder, const char *name,
                        struct buf *why);
bool file_locks_holds(const struct io_lockfile *c, const char *folder, const char *name);

#endif
