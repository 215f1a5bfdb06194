/* Server connections that are one client's for a while: one because it blocks or watches keys (client.own),
 * or one to each shard on which it waits for replicas. */
#ifndef TORC_PROXY_PRIVATE_H
#define TORC_PROXY_PRIVATE_H

#include "proxy/clients/client.h"
#include "proxy/servers/backend.h"

/* The client's own connection to `u`, opened if it has none, in its database and protocol. NULL: the server
 * is down (u->down_why). Nothing of the client may be under way on other connections. */
struct backend *private_take(struct client *c, struct upstream *u);
/* The client's queue is empty: a connection that was taken for one blocking command goes back. */
void private_idle(struct client *c);
/* The client goes, whatever is under way. */
/* The client is not who it was: its connection ends, and keys that are watched there are as good as changed.
 * One that blocks there is disconnected. */
void private_forfeit(struct client *c);
void private_drop(struct client *c);
/* Calls it for the connections on which the client blocks. */
void private_each(struct client *c, void (*each)(struct backend *b, void *arg), void *arg);
/* WAIT is over: its connections go back, or are closed. */
void private_end_wait(struct client *c, bool closes);
/* One more connection for the client, in its database and protocol. NULL: the server is down. */
/* As the proxy, for what it asks itself. */
struct backend *private_open(struct client *c, struct upstream *u);
struct backend *private_open_as(struct client *c, struct upstream *u, struct credentials *as);
/* The blocking command of a client was answered with MOVED. */
struct backend *private_follow(struct client *c, struct upstream *to);

#endif
