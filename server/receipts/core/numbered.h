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

/* Of a session with SESSION_NUMBERED. */
struct numbering {
    struct receipt_table *table;   /* borrowed */
    struct receipt_sender *sender; /* borrowed */
    uint64_t number;               /* of its latest request */
    struct {
        uint64_t at; /* the request with this number is a further attempt of that one: */
        struct receipt_name name;
        int64_t age_ms, told_ms; /* how old that was, and when */
        bool precedes_write;     /* its client has sent a later write that may change its keys */
    } repeat;
    /* Positions in all its output: */
    uint64_t collected; /* what the connection has taken from the session's writer */
    uint64_t rewritten; /* replies before this one may have been replaced */
    struct unsent_reads reads;
    bool has_postponed_reads; /* since its latest write */
    /* Of the running request: */
    uint64_t reply_start, changes_before, others_before, renewals_before, effects_before, writes_before;
    bool may_write, has_own_run;
    bool runs_commands;  /* it is an EXEC or a script */
    bool has_read;       /* one of those commands has returned data, */
    bool takes;          /* and data was removed then or later */
    bool only_publishes; /* it has published, and changed no data */
    bool has_receipt;    /* already, with an outline */
    struct buf holes;    /* the struct outline_hole of what it has taken, by resp_writer_bytes */
    struct buf hashes;   /* of its keys, unless the batch has them all */
};

/* Both are borrowed. The session's current request has this number. */
void numbered_start(struct receipt_table *t, struct session *s, struct receipt_sender *sender,
                    uint64_t number);
void numbered_stop(struct receipt_table *t, struct session *s);

/* That of the first attempt of the session's current request. */
static inline struct receipt_name numbered_name(const struct numbering *n) {
    return n->repeat.at == n->number ? n->repeat.name : (struct receipt_name){n->sender->id, n->number};
}

/* The number of the latest request, if it has changed nothing and its reply begins at this offset of the
 * session's writer or later. Otherwise 0. */
uint64_t numbered_read_since(const struct numbering *n, size_t offset);

/* Ends the run: journals its receipts, and ends its transaction in the stream. */
void numbered_end_run(struct receipt_table *t);

/* --- for dispatch --- */

/* Around each attempt to run a request. `spec` may be NULL. After false, the session is closed instead.
 * `is_busy`: the script of another session has yielded. */
bool numbered_before(struct receipt_table *t, struct session *s, const struct command_spec *spec,
                     bool is_busy);
void numbered_after(struct receipt_table *t, const struct call *call, bool is_busy);
void numbered_before_yield(struct receipt_table *t);
/* After each command inside an EXEC or a script of a numbered session. */
void numbered_note_command(struct numbering *n, const struct call *call, bool has_changed);

/* For taken.c, before the command's records are journaled: may give the request its receipt, with `holes`. */
void numbered_keep_outlined(const struct call *call);

#endif
