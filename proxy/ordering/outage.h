/* The one rule for a request whose shard is unavailable:
 *
 *      It waits while the shard's failover or restart is under way, and then for request-timeout.
 *      By default a blocking command waits until its own timeout, and one for wait-for-keys without a limit.
 *      It is dropped if its client leaves.
 *
 * The requests of a pipeline wait together, not one after another. A request that waits beyond
 * request-timeout is *extended*: it must not stay a probe (probe.h), or other clients would wait as long. So
 * it retries alone, as the first of its client's queue, and a detour (detour.h) keeps the others behind it.
 */
#ifndef TORC_PROXY_OUTAGE_H
#define TORC_PROXY_OUTAGE_H

#include "proxy/clients/client.h"

enum outage_verdict {
    OUTAGE_WAITS,
    OUTAGE_EXTENDS, /* it waits, but is no probe any more */
    OUTAGE_DEFERS,  /* it waits in its client's detour, which has begun, for its turn */
    OUTAGE_FAILS,
};

/* Judges `whole` before each further attempt. `text` has its commands, and `u` is the primary that it needs,
 * or NULL. Its wait has begun at *since_us, which an extension moves. */
enum outage_verdict outage_judge(struct thread *t, struct request *whole, struct slice text,
                                 const struct upstream *u, int64_t *since_us);
bool outage_has_extended(const struct request *r);

/* Whether this primary is down, or has not taken its role yet. `u` may be NULL. */
bool outage_affects(const struct upstream *u);
/* Call when a request of `c`, which may be NULL, waits because of a failure. */
void outage_note(struct client *c);
void outage_note_if_down(struct client *c, const struct upstream *u); /* not in a planned failover */
/* Whether the request's client has left during an outage. It then gets no further command run. */
bool outage_drops(const struct request *whole);

/* For a request that may depend on any shard, as through a lock: from when its wait counts. */
int64_t outage_any_start_us(struct servers *s, int64_t since_us);
/* Whether a failure may be why keys stay locked. By default that is assumed, because a silent primary is
 * noticed later than its locks. */
bool outage_may_hold_locks(struct servers *s);
/* Whether `whole`, which has got ERROR_LOCKED, is to be sent again. If so, its client has begun a detour. The
 * first request of its queue retries after a pause, and any other waits in the detour. */
bool outage_waits_for_lock(const struct request *whole, struct slice text);

/* Whether a key or channel matches wait-for-keys; whether one of the commands in `text` has such a one. */
bool outage_is_awaited(const struct thread *t, struct slice name);
bool outage_awaits_any(const struct client *c, struct slice text);

#endif
