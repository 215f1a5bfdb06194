/* The requests of a proxy's connection are numbered, and leave receipts (docs/internals/receipts.md).
 *
 *      requests   GET a   INCR b   SET a 1
 *      stream     MULTI   INCR b   SET a 1   PING "torc-run <the three replies>"   EXEC
 *
 * A *run* is the requests that a session has in a row in one batch. Its writes and their receipts are one
 * transaction of the stream. The append-only file needs no MULTI, because a run is within one group. */
#ifndef TORC_RECEIPTS_NUMBERED_H
#define TORC_RECEIPTS_NUMBERED_H

#include "server/keyspace/request/call.h"
#include "server/receipts/core/table.h"
#include "server/receipts/core/unsent_reads.h"

/* The state of a session with SESSION_NUMBERED. */
struct numbering {
    struct receipt_table *table;   /* borrowed */
    struct receipt_sender *sender; /* borrowed */
    uint64_t number;               /* of its latest request */
    struct {
        uint64_t at; /* the request with this number is a further attempt of the request `name` */
        struct receipt_name name;
        int64_t age_ms, told_ms; /* the first attempt's age, and when the proxy reported that age */
        bool precedes_write;     /* its client has sent a later write that may change its keys */
    } repeat;
    /* Positions in the connection's total output: */
    uint64_t collected; /* what the connection has taken from the session's writer */
    uint64_t rewritten; /* replies before this one may have been replaced */
    struct unsent_reads reads;
    bool has_postponed_reads; /* since its latest write */
    /* Of the running request: */
    uint64_t reply_start, changes_before, others_before, renewals_before, effects_before, writes_before;
    bool may_write, has_own_run;
    bool runs_commands;  /* the request is an EXEC or a script */
    bool has_read;       /* one of its commands has returned data */
    bool takes;          /* data was removed by that command or a later one */
    bool only_publishes; /* the request has published, and changed no data */
    bool has_receipt;    /* the request already has a receipt, with an outline */
    struct buf holes;    /* a struct outline_hole for each piece taken, at offsets of resp_writer_bytes */
    struct buf hashes;   /* of the request's keys, unless the batch has them all */
};

/* `t` and `sender` are borrowed. `number` is that of the session's current request. */
void numbered_start(struct receipt_table *t, struct session *s, struct receipt_sender *sender,
                    uint64_t number);
void numbered_stop(struct receipt_table *t, struct session *s);

/* The name of the session's current request, which is that of its first attempt. */
static inline struct receipt_name numbered_name(const struct numbering *n) {
    return n->repeat.at == n->number ? n->repeat.name : (struct receipt_name){n->sender->id, n->number};
}

/* The number of the latest request, if it has changed nothing and its reply begins at this offset of the
 * session's writer or later. Otherwise 0. */
uint64_t numbered_read_since(const struct numbering *n, size_t offset);

/* Ends the run: journals its receipts, and ends its transaction in the stream. */
void numbered_end_run(struct receipt_table *t);

/* --- for dispatch --- */

/* Call these around each attempt to run a request. `spec` may be NULL. If numbered_before returns false, the
 * session is closed instead. `is_busy` says that the script of another session has yielded. */
bool numbered_before(struct receipt_table *t, struct session *s, const struct command_spec *spec,
                     bool is_busy);
void numbered_after(struct receipt_table *t, const struct call *call, bool is_busy);
void numbered_before_yield(struct receipt_table *t);
/* After each command inside an EXEC or a script of a numbered session. */
void numbered_note_command(struct numbering *n, const struct call *call, bool has_changed);

/* For taken.c, before the command's records are journaled: may give the request its receipt, with `holes`. */
void numbered_keep_outlined(const struct call *call);

#endif
