/* Blocking commands whose keys are on several shards. The client waits in the proxy.
 *
 *      BRPOP a b 5 ─► wait (wait_queues.h) ─► a key has an element for it ─► try ─► an element ─► reply
 *                      │ ▲                                                    │
 *                      │ └──────────────────────── null ──────────────────────┘
 *                      └─ timeout ─► null
 *
 * A try is a transaction across shards that does not block. It sees all keys at one moment, so it serves the
 * first key that has an element. Nothing is popped but by a try, and an element popped for a client that has
 * left is put back. A try leaves out the keys of a lost shard (servers/upstream.h), so the others are served.
 */
#ifndef TORC_PROXY_WAITERS_H
#define TORC_PROXY_WAITERS_H

#include "proxy/features/blocking/wait_queues.h"

/* Runs the blocking command in `text`, which is copied. `whole` is its deferred request (deferred.h). */
void waiters_block(struct request *whole, struct slice text);
/* CLIENT UNBLOCK, for a client with a waiter. A try that is in flight may still serve it. */
void waiters_unblock(struct client *c, bool with_error);
bool waiters_has_timeout(const struct client *c);
/* Called when the client closes. */
void waiters_leave(struct client *c);
/* The handler for wait_queues_create. */
void waiters_wake(struct waiter *w, enum wait_event event, uint64_t lost_shards);

#endif
