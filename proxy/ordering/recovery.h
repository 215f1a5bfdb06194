/* Makes every write run once (docs/internals/receipts.md). A request whose reply was lost gets a name, which
 * consists of its connection's id and its number on that connection. An inquiry asks the shard whether the
 * request with that name has run.
 *
 *      lost connection, or UNCONFIRMED ─► inquiry at the shard's primary ─┬─ the reply ─► the client gets it
 *                                              ▲            │             ├─ it has not run ─► it is resent
 *                                              └─ pause ◄───┘ error       └─ unknown ─► the error
 *
 * The request's client begins a detour (detour.h), so that no later request overtakes the lost one. */
#ifndef TORC_PROXY_RECOVERY_H
#define TORC_PROXY_RECOVERY_H

#include "proxy/clients/client.h"
#include "proxy/servers/backend.h"

/* Whether a later request in its client's queue may write a key of `r`. */
bool recovery_may_be_passed(const struct request *r);
/* For traffic.collects. */
bool recovery_collects(const struct backend *b, const struct request *r);

/* A request to recover. All pointers are borrowed until `done` is called. */
struct recovery {
    struct request *request; /* keeps REQUEST_SENT, so that it is not freed */
    struct request *whole;   /* the entry in the client's queue: `request`, or its parent */
    struct slice text;       /* the request's commands, for outage.h */
    int64_t timeout_at_us;   /* INT64_MAX: the command blocks forever; 0: it does not block */
    /* Called once, after recovery_begin has returned. With `may_resend`, the request has not run, and has a
     * name. Otherwise r->reply holds the recovered reply or an error. A pop that has timed out meanwhile is
     * already answered. */
    void (*done)(struct thread *t, struct request *r, bool may_resend, void *arg);
    void *arg;
};
void recovery_begin(struct backend *b, const struct recovery *recovery);

/* Like recovery_begin, for a request whose owner creates a new request for each attempt. Returns false unless
 * outage_judge wants an inquiry. Then `r` is answered when the inquiry ends. If `r` has not run, it gets the
 * error of an unsent request, and its name is copied to `named`. */
bool recovery_take_part(struct backend *b, struct request *r, struct request *whole, struct request *named,
                        struct slice text);

#endif
