/* The verbs with which a proxy uses receipts (docs/internals/receipts.md). Their arguments are numbers:
 *
 *      torc-sender     id, and the number of this request          the connection is numbered from now on
 *      torc-received   number                                      the receipts up to it may go
 *      torc-outcome    name, age, and a connection's id or 0       fences that connection, and answers
 *      torc-repeat     name, age                                   the next request is a further attempt
 *
 * A name is an id and a number. An age is the milliseconds since the first attempt was sent. A repeat
 * that a later write must not have passed has VERB_REPEAT_PRECEDES_WRITE before its name. */
#ifndef TORC_RECEIPTS_INQUIRIES_H
#define TORC_RECEIPTS_INQUIRIES_H

#include "server/exec/exec.h"
#include "server/receipts/core/records.h"

struct inquiries {
    struct exec *exec;
    const bool *loading;
    struct receipt_table table;
};

/* Adds the hooks. All are borrowed. */
void inquiries_init(struct inquiries *q, struct exec *x, struct keyspace *ks, struct io *io,
                    const bool *loading, enum receipt_followers (*followers)(const void *owner),
                    const void *owner);
void inquiries_deinit(struct inquiries *q);
void inquiries_tick(struct inquiries *q);

/* For a hook that comes before rights and gates: takes all verbs but VERB_OUTCOME. */
struct exec_verdict inquiries_take_verb(struct inquiries *q, struct call *call);
/* Answers VERB_OUTCOME, or returns false if the request is invalid. `may_write` is true only for a primary
 * with a lease. */
bool inquiries_answer(struct inquiries *q, struct call *call, bool may_write);

/* Whether the user of this CLIENT CAPA may make the server keep receipts and fences. */
bool inquiries_come_from_proxy(const struct inquiries *q, const struct call *call);
/* Whether a fence can be written now. If not, the call has been answered. */
bool inquiries_may_fence(struct inquiries *q, struct call *call, bool may_write);
/* Makes the session's reply wait until the fence of `sender`, which was just journaled, is safe. */
void inquiries_await_fence(struct inquiries *q, struct session *s, struct slice sender);

#endif
