/* Keeps a long outage of one shard from costing a worker the job that it took from another. With the default
 * request-timeout, the wait of a worker's unsent request is extended for as long as its client stays.
 *
 * Such a request must be alone in its client's queue, so it has no order to keep. It must not stay a probe
 * (probe.h), or the requests of other clients would wait as long. */
#ifndef TORC_PROXY_OUTAGE_H
#define TORC_PROXY_OUTAGE_H

#include "proxy/clients/client.h"

/* Whether the primary of `place` is down, or has not taken its role yet. */
bool outage_affects(struct servers *s, uint32_t place);
/* Whether the wait of `r`, which began at `since_us`, starts anew. `text` has its commands. After the first
 * extension, that happens only while its shard `is_down`. */
bool outage_extends_wait(const struct request *r, struct slice text, int64_t since_us, bool is_down);
bool outage_has_extended(const struct request *r);

#endif
