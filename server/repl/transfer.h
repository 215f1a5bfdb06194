/* A full sync as it arrives, in whichever form the primary sends it (full_sync.h): the snapshot is read into
 * a shadow of the keyspace, and what of the stream comes beside it is kept.
 *
 *      bytes ─► header ─┬─ $FRAMES        ─► S: snapshot, L: stream, E ┐
 *                       ├─ $EOF:<mark>    ─► snapshot, mark            ├─► complete ─► what follows is the stream
 *                       └─ $<length>      ─► so many bytes             ┘ */
#ifndef TORC_REPL_TRANSFER_H
#define TORC_REPL_TRANSFER_H

#include "server/persist/rdb_receiver.h"
#include "server/repl/backlog.h"

enum transfer_state {
    TRANSFER_MORE,    /* there is something to do at once */
    TRANSFER_STARVED, /* it waits for bytes */
    TRANSFER_COMPLETE,
    TRANSFER_FAILED,
};

struct transfer {
    struct rdb_receiver *receiver; /* owned */
    enum { TRANSFER_HEADER, TRANSFER_COUNTED, TRANSFER_MARKED, TRANSFER_FRAMED } form;
    struct buf head; /* a line that is not whole yet; then what lies behind the snapshot */
    char mark[41];
    int64_t left;     /* COUNTED: of the snapshot; FRAMED: of the frame under way */
    char frame;       /* its kind; 0: its head is next */
    bool read, ended; /* the snapshot is; all that belongs to the transfer came */
    uint64_t bytes;   /* of the snapshot, that came */
    struct backlog stream;
    char error[300];
};

/* `offset` is where the snapshot stands in the stream. */
void transfer_begin(struct transfer *t, const struct rdb_receiver_conf *conf, uint64_t offset,
                    size_t backlog_size, size_t *backlog_memory);
void transfer_end(struct transfer *t); /* whatever was not taken out of it goes */
void transfer_add(struct transfer *t, const char *bytes, size_t len);
/* Enough came: the connection should rest. */
bool transfer_is_full(const struct transfer *t);
/* A slice of reading. */
enum transfer_state transfer_step(struct transfer *t, int64_t now_us);

#endif
