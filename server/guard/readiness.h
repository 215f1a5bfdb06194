/* What a managed server tells clients and monitors when it cannot serve them as the primary.
 *
 * - PING fails while data commands fail or have been held for long, so that readiness probes see it.
 * - CLUSTER NODES, SHARDS and INFO, and INFO's guard_serving, report the same.
 * - A demoted primary disconnects its clients, but not the proxy, which could not tell whether its writes in
 *   flight had run. A replica instead refuses a proxy's data commands unless the connection has sent
 * READONLY. */
#ifndef TORC_GUARD_READINESS_H
#define TORC_GUARD_READINESS_H

#include "server/guard/guard.h"

void readiness_add_gate(struct guard *g);
/* Call at the end of each turn of a managed server. */
void readiness_update(struct guard *g);

#endif
