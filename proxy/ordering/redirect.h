/* Follows MOVED and ASK, and holds requests during a failover. probe.h explains how their order is kept. */
#ifndef TORC_PROXY_REDIRECT_H
#define TORC_PROXY_REDIRECT_H

#include "proxy/clients/client.h"
#include "proxy/servers/backend.h"

/* The request_ops of clients' requests: follow MOVED and ASK, and retry reads on other servers. */
extern const struct request_ops redirect_ops;
/* Its callbacks, for use in other request_ops. */
bool redirect_refused(struct backend *b, struct request *r);
bool redirect_lost(struct backend *b, struct request *r);
void redirect_writes(struct request *r, uint64_t bit);
void redirect_probe_done(struct thread *t, struct request *r);

/* Extracts the slot and address from a MOVED or ASK that `b` sent. Returns false if `reply` is neither. */
bool redirect_read(const struct backend *b, const struct buf *reply, uint16_t *slot,
                   char at[TOPOLOGY_TEXT_MAX + 1]);
/* If `reply` is a server's CROSSSLOT, replaces it with one that says what to do, and returns true. */
bool redirect_explain_crossslot(const struct servers *s, struct buf *reply);
/* True if the place's shard is managed by Sentinel and so will get a new primary soon. Requests that could
 * not be sent to it wait for that primary, as outage.h says. */
bool redirect_may_wait(const struct servers *s, uint32_t place);
/* Takes `r`, a request of `c` that has got no connection to `u`, which may be NULL. It is parked with a copy
 * of `text` if its shard may get another primary, and otherwise refused. */
void redirect_park(const struct client *c, struct request *r, const struct upstream *u, struct slice text);
void redirect_refuse(struct thread *t, struct request *r, const struct upstream *u);
/* Parks a blocking command, for which redirect_may_wait holds. */
void redirect_park_blocking(const struct client *c, struct request *r, struct slice text);

/* Parks `r`, which `b` has not run, until its turn in its client's detour (detour.h). */
void redirect_detour(struct backend *b, struct request *r);

/* Parks `r`, which `b` has rejected, until redirect_resume. Its client's later commands for the same place
 * wait behind it. Returns NULL if the connection is private or the place has a probe already. */
struct retry *redirect_detain(struct backend *b, struct request *r);
void redirect_resume(struct thread *t, struct retry *detained);

/* Sends EXISTS to find the owner of a name's slot, for callers that cannot follow a MOVED themselves. */
void redirect_find_owner(struct clients *c, struct slice name);
void redirect_find_key_owner(struct clients *c, int db, struct slice key); /* the same, with pins */
/* Sends a request of the proxy itself, in RESP2. Its key is words[1], unless r->place is set. It follows
 * redirects and waits for a failover. r->done is never called from within this function. */
void redirect_send(struct clients *c, struct request *r, int db, uint64_t conns_id, const struct slice *words,
                   int count);
/* The same in the protocol `proto`. */
void redirect_send_in(struct clients *c, struct request *r, int db, uint8_t proto, uint64_t conns_id,
                      const struct slice *words, int count);

#endif
