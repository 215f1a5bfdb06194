/* MOVED and ASK: whom to ask next. In which order, probe.h says. */
#ifndef TORC_PROXY_REDIRECT_H
#define TORC_PROXY_REDIRECT_H

#include "proxy/clients/client.h"
#include "proxy/servers/backend.h"

/* Of clients' requests: they follow MOVED and ASK, and reads are asked of others. */
extern const struct request_ops redirect_ops;
/* Its functions, for other ways. */
bool redirect_refused(struct backend *b, struct request *r);
bool redirect_lost(struct backend *b, struct request *r);
void redirect_probe_done(struct thread *t, struct request *r);

/* The address that a MOVED or ASK of `b` names. False: `reply` is neither. */
bool redirect_read(const struct backend *b, const struct buf *reply, char at[TOPOLOGY_TEXT_MAX + 1]);
/* A shard that follows Sentinel has another primary soon. So what could not be sent to it waits for that one,
 * for request-timeout at most. */
bool redirect_may_wait(const struct servers *s, uint32_t place);
/* `r`, which has a place and asks for `c`, waits. `text` is what it says (copied). */
void redirect_hold(const struct client *c, struct request *r, struct slice text);

/* `r` was refused by `b`, and goes on later, by redirect_resume; what its client says about the same place
 * waits behind it. NULL: something else is settled there first. */
struct retry *redirect_detain(struct backend *b, struct request *r);
void redirect_resume(struct thread *t, struct retry *detained);

/* Finds the owner of a name's slot, for who cannot follow a MOVED. */
void redirect_find_owner(struct clients *c, struct slice name);

#endif
