/* Who is alive: every health-check-interval each server that this thread knows gets a PING.
 *
 * Who answers is alive, whatever it says: MISCONF and LOADING are between the server and the client who asks
 * it. One that misses several checks in a row is ejected: a replica is not read from, and who asks a primary
 * is told so at once. It is readmitted after several good ones. Whether a pool's server is in is decided in
 * pool.h. */
#ifndef TORC_PROXY_HEALTH_H
#define TORC_PROXY_HEALTH_H

#include "proxy/servers/servers.h"

/* `stood_us`: how long this thread did not get to look at its sockets. What a server sent meanwhile is not
 * its fault. */
void health_check(struct servers *s, int64_t now_us, int64_t stalled_us);

#endif
