/* Locks on the data files, so that two servers never write to the same file. Servers may share a `dir` if
 * their file names differ. */
#ifndef TORC_PERSIST_FILE_LOCKS_H
#define TORC_PERSIST_FILE_LOCKS_H

#include "common/base/log.h"
#include "common/io/io_lockfile.h"

struct file_locks {
    struct io *io; /* borrowed, as is the next */
    struct logger *log;
    struct buf self;         /* the description of this server that is written into its lock files */
    bool logged_unavailable; /* the log already says that locking is not possible */
};

void file_locks_init(struct file_locks *locks, struct io *io, struct logger *log, int port);
/* Does not update locks that are already held. */
void file_locks_set_port(struct file_locks *locks, int port);
void file_locks_deinit(struct file_locks *locks);

/* Locks folder/name into *lock, which must be empty. Returns false if another server holds the lock, and
 * appends the reason to *why ("… belongs to another server (pid 7 …)"). If locking is not possible at all,
 * logs that once, leaves *lock empty and returns true. */
bool file_locks_acquire(struct file_locks *locks, struct io_lockfile *lock, const char *folder,
                        const char *name, struct buf *why);
bool file_locks_holds(const struct io_lockfile *lock, const char *folder, const char *name);

#endif
