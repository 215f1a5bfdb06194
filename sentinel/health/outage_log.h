/* Writes to the log what `torc-ctl check` would say of an outage that lasts because processes are missing.
 * After a start in containers, the log is often all that an operator looks at. */
#ifndef TORC_SENTINEL_OUTAGE_LOG_H
#define TORC_SENTINEL_OUTAGE_LOG_H

#include "sentinel/health/health.h"

struct outage_log {
    int64_t looked_us, logged_us; /* 0: never */
    bool had_outage;              /* at the previous check */
};

void outage_log_tick(struct outage_log *l, const struct health *h); /* call about once a second */

#endif
