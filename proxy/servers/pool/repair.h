/* Replays the hints of a pool with copies (hints.h), and rebuilds its untrusted servers. Only the first
 * thread does this. */
#ifndef TORC_PROXY_REPAIR_H
#define TORC_PROXY_REPAIR_H

#include "proxy/servers/servers.h"

struct repair;

/* Returns NULL unless the servers are a pool. The others accept NULL. */
struct repair *repair_create(struct servers *s, void (*wake)(struct thread *t));
void repair_tend(struct repair *r); /* called from the thread's timer */
/* Requests wait for a replay. Starts it at once, and calls `wake` after the next round that succeeds. */
void repair_hurry(struct repair *r);
/* Logs the servers that are left with stale keys. */
void repair_destroy(struct repair **r);

#endif
