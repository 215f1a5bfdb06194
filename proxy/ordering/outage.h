/* The one rule for a request whose shard is unavailable:
 *
 *      The request waits while the shard's failover or restart is under way, and then for request-timeout.
 *      Unless request-timeout is set, a blocking command waits until its own timeout, and a command whose key
 *      or channel matches wait-for-keys waits without a limit.
 *      The request is dropped if its client disconnects.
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
    OUTAGE_EXTENDS, /* the request waits on, but must stop being a probe */
    OUTAGE_DEFERS,  /* a detour has begun, and the request waits there for its turn */
    OUTAGE_FAILS,
};

/* Decides whether `whole` goes on waiting. Call it before each retry. `text` holds the request's commands,
 * and `u` is the primary that it needs, or NULL. *since_us is the start of the wait; an extension resets it
 * to now. */
enum outage_verdict outage_judge(struct thread *t, struct request *whole, struct slice text,
                                 const struct upstream *u, int64_t *since_us);
bool outage_has_extended(const struct request *r);

/* Whether this primary is down, or has not taken its role yet. `u` may be NULL. */
bool outage_affects(const struct upstream *u);
/* Call when a request of `c`, which may be NULL, waits because of a failure. */
void outage_note(struct client *c);
void outage_note_if_down(struct client *c, const struct upstream *u); /* ignores planned failovers */
/* If the request's client has disconnected during an outage, closes that client, so that none of its
 * remaining commands runs, and returns true. */
bool outage_drops(const struct request *whole);

/* Returns the time from which a request's wait counts, if the request may depend on any shard, as through a
 * lock. */
int64_t outage_any_start_us(struct servers *s, int64_t since_us);
/* Whether a failed primary may be the reason why keys stay locked. Unless request-timeout is set, the answer
 * is yes, because requests run into a silent primary's locks before the proxy notices its failure. */
bool outage_may_hold_locks(struct servers *s);
/* Whether `whole`, which has got ERROR_LOCKED, is to be sent again. If so, its client has begun a detour. The
 * first request of its queue retries after a pause, and any other waits in the detour. */
bool outage_waits_for_lock(const struct request *whole, struct slice text);

/* Whether the key or channel `name` matches wait-for-keys, and whether any command in `text` has such a key
 * or channel. */
bool outage_is_awaited(const struct thread *t, struct slice name);
bool outage_awaits_any(const struct client *c, struct slice text);

#endif
