/* What the files that implement backend.h share. */
#ifndef TORC_PROXY_BACKEND_INT_H
#define TORC_PROXY_BACKEND_INT_H

#include "proxy/servers/backend.h"

/* --- backend.c --- */

struct backend *backend_open(struct upstream *u, enum backend_kind kind, int db, uint8_t proto,
                             struct credentials *as);
/* Connects the backends that wait for the DNS lookup, to the last known address. */
void backends_connect_waiting(struct upstream *u);
/* Whether its attempt to connect found no file descriptor. Closing its stream starts the next attempt. */
static inline bool backend_awaits_file(const struct backend *b) {
    return b->state == BACKEND_RESOLVING && b->opened;
}
/* Closes the connection and fails or reroutes its requests. `refusal` is the error for them if the server
 * rejected the handshake, and NULL if the connection was lost. */
void backend_end(struct backend *b, const char *why, const char *refusal);
/* Has `b` flushed at the end of the turn. */
void backend_touch(struct backend *b);
/* Sends a command of the proxy's own. The owner of its request is `b`. */
void backend_send_own(struct backend *b, const struct slice *words, int count,
                      void (*done)(struct request *r));
/* True if part of a reply has been scanned. */
bool backend_is_mid_reply(const struct backend *b);
bool backend_is_fresh_read(const struct request *r);

/* --- backend_handshake.c --- */

/* Queues the handshake of a new connection. */
void backend_greet(struct backend *b);
/* Call once the connection is up. */
void backend_offer_memory(struct backend *b);
/* The same for a private connection that has been given back. Returns true if it has asked the server, whose
 * reply gives the connection back again. */
bool backend_offer_memory_when_idle(struct backend *b);
/* Lets the server drop its receipts, which may hold deleted values. Returns whether that is sent now, and not
 * with the next request. A spare is then given back once the server has answered. */
bool backend_confirm_when_idle(struct backend *b);
/* Call before a request with REQUEST_NEEDS_SHARE or REQUEST_NAMED is sent, and if b->owes_confirmation
 * or b->names_requests.
 * Returns false if `r` is a script that must not run there. It is then replaced with one that only fails, so
 * that the error keeps its position among the replies, also within a transaction. */
bool backend_prepare(struct backend *b, struct request *r);

#endif
