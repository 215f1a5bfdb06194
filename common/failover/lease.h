/* The primary's lease. Servers and sentinels must use the same numbers: a primary stops replying when its
 * lease expires, and a failover waits for that moment before it promotes a replica. */
#ifndef TORC_COMMON_FAILOVER_LEASE_H
#define TORC_COMMON_FAILOVER_LEASE_H

#include <stdint.h>

/* How long a renewal is valid, counted from the time at which the primary sent its request. */
#define LEASE_US 400000
/* How far the clocks of two machines may drift apart during one lease. A failover waits this much longer. */
#define LEASE_DRIFT_US 10000
/* A sentinel in another site may extend its renewal by up to this much (sentinel/control/round_trips.c). */
#define LEASE_EXTENSION_MAX_US 1200000

/* How long an extension can last on another machine's clock. */
static inline int64_t lease_with_drift_us(int64_t extension_us) {
    return extension_us + extension_us * LEASE_DRIFT_US / LEASE_US;
}

#endif
