/* Makes every write run once (docs/internals/receipts.md). A request whose reply was lost gets a name: that
 * of its connection, and its number there.
 *
 *      lost connection, or UNCONFIRMED ─► inquiry at the shard's primary ─┬─ the reply ─► the client gets it
 *                                              ▲            │             ├─ it has not run ─► it is resent
 *                                              └─ pause ◄───┘ error       └─ unknown ─► the error
 *
 * Its client begins a detour (detour.h), so that no later request is resent or sent before it. */
#ifndef TORC_PROXY_RECOVERY_H
#define TORC_PROXY_RECOVERY_H

#include "proxy/clients/client.h"
#include "proxy/servers/backend.h"

/* Whether a later request in its client's queue may write a key of `r`. */
bool recovery_may_be_passed(const struct request *r);
/* For traffic.collects. */
bool recovery_collects(const struct backend *b, const struct request *r);
/* Whether an inquiry can settle `r`, to which `b` has given no reply, or UNCONFIRMED. */
bool recovery_is_possible(const struct backend *b, const struct request *r);

/* All is borrowed until `done`. */
struct recovery {
    struct request *request; /* keeps REQUEST_SENT, so that it is not freed */
    struct request *whole;   /* stands for it in its client's queue, or is itself */
    struct slice text;       /* its commands, for outage.h */
    int64_t timeout_at_us;   /* of a blocking command, INT64_MAX if it has none; 0: it is another */
    /* Called once, later. If it `may_resend`, the request has not run, and has a name. Otherwise its `reply`
     * is its reply, or the error. A pop that has timed out meanwhile is already answered. */
    void (*done)(struct thread *t, struct request *r, bool may_resend, void *arg);
    void *arg;
};
void recovery_begin(struct backend *b, const struct recovery *recovery);

/* The same, if it is possible, for a request whose owner makes a new one for each attempt. It is then
 * answered. If it may be resent, that is with the error of an unsent request, and `named` takes its name. */
bool recovery_take_part(struct backend *b, struct request *r, struct request *whole, struct request *named,
                        struct slice text);

#endif
