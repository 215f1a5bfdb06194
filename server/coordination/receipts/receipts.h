/* Receipts: how a proxy learns the outcome of a write whose reply was lost (docs/internals/receipts.md).
 *
 *      proxy       CLIENT CAPA torc-name "<sender> <number>"   BRPOP jobs 0
 *      stream      MULTI   RPOP jobs   PING "torc-receipt <name and reply>"   EXEC
 *      proxy       CLIENT CAPA torc-receipt "<sender> <number>"   to the successor, after a failover
 *
 * A name applies to the next request, or to all from MULTI to EXEC. A sender's numbers grow, and only its
 * latest receipt is kept. Receipts are in memory and in the replication stream, and in no file. */
#ifndef TORC_RECEIPTS_RECEIPTS_H
#define TORC_RECEIPTS_RECEIPTS_H

#include "server/exec/exec.h"
#include "server/keyspace/state/registry.h"

#define RECEIPT_SENDER_MAX   48
#define RECEIPT_FENCED_ERROR "ERR The proxy has withdrawn this request. Nothing was executed"

struct io;
struct receipts;

struct request_name {
    uint64_t number; /* 0: the request has no name */
    uint8_t sender_len;
    char sender[RECEIPT_SENDER_MAX];
};

/* Its owner is the struct receipts. */
extern const struct state_kind receipts_state;

/* Adds the hooks. Both are borrowed. */
struct receipts *receipts_create(struct exec *x, struct keyspace *ks, struct io *io);
void receipts_destroy(struct receipts **r);
void receipts_tick(struct receipts *r);
/* Whether a name can reach its hook, which rename-command may prevent. */
bool receipts_are_possible(const struct exec *x);

/* Answers VERB_RECEIPT, or returns false for an invalid name. Only a primary with a lease `may_write`. */
bool receipts_take_inquiry(struct receipts *r, struct call *call, bool may_write);

/* --- for transactions across shards. What writes a receipt leaves ending the unit to the caller. --- */

/* The name of the session's current request. */
struct request_name receipts_name_of(const struct receipts *r, const struct session *s);
/* Whether the proxy has inquired about this request, which therefore must not run any more. */
bool receipts_is_fenced(const struct receipts *r, const struct request_name *name);

enum receipt_kind {
    RECEIPT_REPLY = 'R',
    RECEIPT_DRAFT = 'D',    /* other shards have parts of the reply; the contents are opaque here */
    RECEIPT_NO_REPLY = 'N', /* the request has run, but its reply is not kept */
};
void receipts_write(struct receipts *r, const struct request_name *name, enum receipt_kind kind,
                    struct slice contents);
/* Offers each draft to `complete`, which returns RECEIPT_DRAFT to leave it as it is. */
void receipts_complete_drafts(struct receipts *r,
                              enum receipt_kind (*complete)(void *owner, struct slice draft,
                                                            struct buf *reply),
                              void *owner);

/* The state kind of a participant's replies. Its items travel in the receipts' messages, as in release 0.5.0.
 */
#define RECEIPT_PARTS_STATE "torc-txn-replies"
void receipts_journal_part(struct keyspace *ks, struct slice item);

#endif
