/* Measures the lag of replicas for read-max-lag, on the proxy's own clock. A replica that has the position
 * which its primary told when asked at time T has every write that was acknowledged before T. */
#ifndef TORC_PROXY_REPLICA_LAG_H
#define TORC_PROXY_REPLICA_LAG_H

#include "proxy/servers/upstream.h"

/* Whether the server should be asked for its position now. It then counts as asked. */
bool replica_lag_poll_is_due(struct upstream *u, int64_t now_us);
/* The server has told progress.latest, in reply to a question that was sent at `asked_us`. */
void replica_lag_note(struct upstream *u, int64_t asked_us);
/* Whether the replica is proved to be within read-max-lag, or that is not set. */
bool replica_lag_is_allowed(const struct upstream *u);

#endif
