/* Blocking commands whose keys are on several shards. The client waits in the proxy.
 *
 *      BRPOP a b 5 ─► try: a transaction across shards that does not block ─► an element ─► reply
 *                      ▲            │ null
 *                      │            ▼
 *                      └── a key has data (awaited_keys.h) ◄── wait ── timeout ─► null
 *
 * A try sees all keys at one moment, so it serves the first key that has an element. Nothing is popped but by
 * a try, and an element popped for a client that has left is put back. */
#ifndef TORC_PROXY_WAITERS_H
#define TORC_PROXY_WAITERS_H

#include "proxy/clients/blocking/awaited_keys.h"

/* Runs the blocking command in `text`, which is copied. `whole` is its deferred request (deferred.h). */
void waiters_block(struct request *whole, struct slice text);
/* CLIENT UNBLOCK, for a client with a waiter. A try that is in flight may still serve it. */
void waiters_unblock(struct client *c, bool with_error);
/* Whether a try of the client's waiter has found nothing. */
bool waiters_has_blocked(const struct client *c);
/* Called when the client closes. */
void waiters_leave(struct client *c);
/* The callback for awaited_keys_create. */
void waiters_wake(struct awaited_key *key);

#endif
