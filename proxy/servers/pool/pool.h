/* Ejects and readmits the servers of a hashing pool, and counts their keys.
 *
 *      consecutive failures ─► ejected (its keys go to the next servers on the ring)
 *      checks pass and pool-retry-timeout is over ─► readmitted, with the data that it had
 *
 * One thread's decision is sent to all threads, so they route alike except for a moment. */
#ifndef TORC_PROXY_POOL_H
#define TORC_PROXY_POOL_H

#include "proxy/servers/servers.h"

/* Called from the thread's timer. Apart from the configuration, only this changes the ring of a running
 * pool. */
void pool_tend(struct servers *s, int64_t now_us);

#endif
