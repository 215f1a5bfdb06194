/* Receives a full sync on a replica, in any of the formats that full_sync.c describes. */
#ifndef TORC_REPL_TRANSFER_H
#define TORC_REPL_TRANSFER_H

#include "server/persist/snapshot/rdb_receiver.h"
#include "server/persist/snapshot/received_file.h"
#include "server/repl/core/file_queue.h"

enum transfer_state {
    TRANSFER_MORE,    /* there is more to do at once */
    TRANSFER_STARVED, /* it waits for bytes */
    TRANSFER_COMPLETE,
    TRANSFER_FAILED,
};

struct transfer {
    struct rdb_receiver *receiver; /* owned */
    struct received_file *file; /* gets a copy of a FRAMED snapshot, and is discarded at the end; or NULL */
    struct file_queue *spool;   /* owned; bytes of the snapshot that wait for the receiver; or NULL */
    enum { TRANSFER_HEADER, TRANSFER_COUNTED, TRANSFER_MARKED, TRANSFER_FRAMED } form;
    struct buf head; /* an incomplete line; later, the last bytes, in which the end mark may begin */
    char mark[41];
    int64_t left;     /* bytes left of the snapshot (COUNTED) or of the current frame (FRAMED) */
    char frame;       /* type of the current frame; 0: a frame header comes next */
    bool read, ended; /* the snapshot has been parsed; the whole transfer has been received */
    uint64_t bytes;   /* snapshot bytes received */
    void (*add_stream)(void *owner, struct slice bytes); /* gets the stream that arrives meanwhile */
    void *owner;
    size_t selection_max; /* the size of the frame D, if this is a catch-up; otherwise 0 */
    struct buf selection;
    char error[300];
};

void transfer_begin(struct transfer *t, const struct rdb_receiver_conf *conf,
                    void (*add_stream)(void *owner, struct slice bytes), void *owner);
void transfer_end(struct transfer *t); /* frees all that the caller has not taken out */
void transfer_add(struct transfer *t, const char *bytes, size_t len);
/* Whether so much is buffered that the connection should stop reading. */
bool transfer_is_full(const struct transfer *t);
/* From now on, what the parser does not take waits in a file. The reader of `conf` is set here. */
void transfer_begin_spool(struct transfer *t, struct file_queue_conf conf, const char *folder);
bool transfer_spool_has_work(const struct transfer *t);
void transfer_spool_turn(struct transfer *t);
/* Parses the snapshot for one time slice. */
enum transfer_state transfer_step(struct transfer *t);

#endif
