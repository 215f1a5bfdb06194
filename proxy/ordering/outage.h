/* The one rule for a request whose shard is unavailable (docs/internals/waiting.md):
 *
 *      1. The request waits while the shard's failover or restart is under way.
 *      2. A blocking command waits until its own timeout.
 *      3. Any other request waits for request-timeout, and then fails.
 *      4. A request whose key or channel matches wait-for-keys waits without a limit.
 *      5. Once the shard is lost, a request fails at once if it holds up a bystander.
 *         Among the requests of rule 4, only a producer's do.
 *
 * servers/upstream.h says when a shard is lost, and wait_for_keys.h what bystanders and producers are.
 *
 * The request is dropped if its client disconnects. If request-timeout is set, it limits all these waits.
 *
 * The requests of a pipeline wait together, not one after another. A request that waits beyond
 * request-timeout, or for a lost shard, is *extended*: it must not stay a probe (probe.h), or other clients
 * would wait as long. So it retries alone, as the first of its client's queue, and a detour (detour.h) keeps
 * the others behind it.
 */
#ifndef TORC_PROXY_OUTAGE_H
#define TORC_PROXY_OUTAGE_H

#include "proxy/clients/client.h"
#include "proxy/core/retry.h"

enum outage_cause {
    OUTAGE_UNAVAILABLE, /* its shard could not take it */
    OUTAGE_REDIRECTED,  /* its slot has another owner. That is no outage, so only rule 3 applies */
    OUTAGE_LOCKED,      /* by a transaction across shards, which may wait for any of them */
    OUTAGE_IN_DOUBT,    /* it may have run, and the inquiry has no answer yet */
};

/* A request to judge: either `attempt` has just failed on `backend`, or a pause has ended. */
struct outage_case {
    const struct backend *backend;
    const struct request *attempt;
    bool is_repeatable; /* a second run would do no harm */
    /* After a pause: */
    struct request *whole;
    struct slice text;            /* the commands with its keys */
    const struct upstream *shard; /* the primary that it needs, or NULL */
    int64_t *since_us;            /* the start of its wait, which the judge may move */
    enum outage_cause cause;
    bool blocks;       /* it has a timeout of its own */
    bool needs_others; /* the failover of any shard may delay it */
};

enum outage_verdict {
    OUTAGE_RESENDS,  /* the request waits for a connection, and is then sent again */
    OUTAGE_EXTENDS,  /* the same, but it must stop being a probe */
    OUTAGE_DEFERS,   /* a detour has begun, and the request waits there for its turn */
    OUTAGE_INQUIRES, /* its shard is asked whether it has run (recovery.h) */
    OUTAGE_FAILS,
};

/* Call it after each failed attempt that may have run, and before each retry. It sets the request's state. */
enum outage_verdict outage_judge(struct thread *t, const struct outage_case *request);
/* Call it when a server has refused `attempt`. The time for which it has held that is no part of the wait. */
void outage_excuse_hold(const struct thread *t, const struct request *attempt, int64_t *since_us);
bool outage_has_extended(const struct request *r);
/* Like retry_after, for a request that has got no connection to `u`. If that is lost, the first pause ends
 * with the next turn, or a busy connection could not get rid of such requests as fast as they come. */
void outage_retry(struct thread *t, struct retry *retry, unsigned tries, const struct upstream *u,
                  void (*run)(struct thread *t, struct retry *retry));

/* Call it when `r` begins to wait for the primary `u`; with NULL, for the owners of its slots. */
void outage_begin_wait(struct request *r, const struct upstream *u);
void outage_name_shard(struct request *r, const struct upstream *u); /* only sets its state */
/* Call when a request of `c`, which may be NULL, waits because of a failure. */
void outage_note(struct client *c);
void outage_note_if_down(struct client *c, const struct upstream *u); /* ignores planned failovers */
/* If the request's client has disconnected during an outage, closes that client, so that none of its
 * remaining commands runs, and returns true. */
bool outage_drops(const struct request *whole);

/* The wait of a request that its owner repeats from the start, and that is never a probe. */
struct outage_wait {
    struct retry retry;
    struct request *whole;
    void (*repeat)(struct thread *t, struct outage_wait *wait); /* its client may have left by then */
    int64_t since_us;
    unsigned tries;
};
static inline struct outage_wait outage_wait_of(struct request *whole,
                                                void (*repeat)(struct thread *t, struct outage_wait *wait)) {
    return (struct outage_wait){
        .whole = whole, .repeat = repeat, .since_us = io_now_us(whole->client->thread->io)};
}
/* Call them after an attempt has failed. They return false if the request must fail. Otherwise `repeat` is
 * called after a pause. The second is for a request without keys that needs all shards. */
bool outage_repeats(struct thread *t, struct outage_wait *wait, struct slice text, const struct upstream *u);
bool outage_repeats_for_all(struct thread *t, struct outage_wait *wait);
/* Calls `repeat` after the shortest pause, for a step that has not failed. */
void outage_pause(struct thread *t, struct outage_wait *wait);

/* Whether a failed primary may be the reason why keys stay locked. Unless request-timeout is set, the answer
 * is yes, because requests run into a silent primary's locks before the proxy notices its failure. */
bool outage_may_hold_locks(struct servers *s);
/* Whether a request whose `attempt` has got ERROR_LOCKED is to be sent again. If so, its client has begun a
 * detour, and the caller goes on with outage_await_lock. */
bool outage_waits_for_lock(struct request *attempt, struct slice text);
/* The first request of a queue retries after a pause, and any other waits in the detour. */
void outage_await_lock(struct request *whole, struct retry *retry,
                       void (*run)(struct thread *t, struct retry *retry));

#endif
