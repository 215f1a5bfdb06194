/* Health checks: every health-check-interval, each server that this thread knows gets a PING.
 *
 * A primary that replies is alive, even with an error: MISCONF and LOADING are passed on to its clients. A
 * server that fails several checks in a row is ejected: a replica gets no reads, and requests for a
 * primary fail at once. A replica is readmitted after several passed checks, a primary after one. For a
 * pool's servers, pool.h decides. */
#ifndef TORC_PROXY_HEALTH_H
#define TORC_PROXY_HEALTH_H

#include "proxy/servers/servers.h"

/* `stalled_us` is how long this thread was unable to read its sockets. That time is not held against
 * servers. */
void health_check(struct servers *s, int64_t now_us, int64_t stalled_us);
/* The number of slots whose primary has passed its last check. */
unsigned health_slots_served(const struct servers *s);
/* NULL if a primary has proved that it serves clients, or else the reason. */
const char *health_why_not_ready(const struct servers *s);
/* Like readiness, but of every shard that has keys. In a pool whose servers stand in for each other, one is
 * enough. */
bool health_serves_all_keys(const struct servers *s);

#endif
