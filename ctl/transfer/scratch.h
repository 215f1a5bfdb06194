/* A temporary torc-server that turns an append-only file into a snapshot. Only a server can run the file's
 * commands, and a server also repairs and appends to what it loads, so it gets a private folder:
 *
 *      scratch_open ─► scratch_file_open, … for each file ─► scratch_save ─► open dump.rdb ─► scratch_close
 *
 * The server listens only on a Unix socket in that folder, and ends with torc-ctl. A further process deletes
 * the folder, so that no copy of the data stays if torc-ctl is killed. */
#ifndef TORC_CTL_SCRATCH_H
#define TORC_CTL_SCRATCH_H

#include "ctl/transfer/shards.h"
#include "server/persist/files/sync_pace.h"

struct scratch {
    struct shards *shards; /* borrowed; their connections are kept alive */
    struct buf folder, path;
    pid_t server; /* 0: none is running */
    struct io_timer memory_watch;
    pid_t cleaner;
    int cleaner_pipe;

    /* The file that is being written. */
    int fd;
    int error; /* an errno, or 0 */
    int64_t size;
    struct buf unwritten;
    struct sync_pace pace;

    /* For scratch_save. With `maxdisk`, values beyond `maxmemory` go to the folder. */
    uint64_t maxdisk, maxmemory;
    int databases;
    uint64_t memory_max; /* 0: no limit. A server that needs more is killed, and lacks_memory is set */
    bool lacks_memory;   /* also set if the kernel has killed the server */
    /* A command that is sent before SAVE, for a rebuild. With it, no key expires, and the server has a low
     * priority. Borrowed; NULL: none. */
    const struct texts *command;
    struct buf reply; /* to that command */
};

/* The functions that return false have called ctl_error. scratch_close follows only a successful open. */
bool scratch_open(struct scratch *s, struct shards *shards);
void scratch_close(struct scratch *s);
/* `subfolder` is empty, or ends with a slash. The result is valid until the next call. */
const char *scratch_path(struct scratch *s, const char *subfolder, const char *name);
void scratch_read(struct scratch *s, const char *name, struct buf *out); /* appends a small file */
/* The part of this machine's memory for a temporary server. The machine may also run other servers. */
uint64_t scratch_memory_share(struct io *io);
/* The most databases that this server's options allow. It is a generous guess if CONFIG is refused. */
int scratch_databases_of(struct ctl_link *server);
const char *scratch_parent(void); /* the folder in which scratch_open makes its own */

/* One file at a time is written, and synced in small steps, because a server may share the disk. The close
 * reports a failed write. */
bool scratch_file_open(struct scratch *s, const char *subfolder, const char *name);
void scratch_file_write(struct scratch *s, struct slice bytes);
bool scratch_file_close(struct scratch *s);

/* Loads the files, and saves dump.rdb. `what` names them in an error. */
bool scratch_save(struct scratch *s, const char *what);

#endif
