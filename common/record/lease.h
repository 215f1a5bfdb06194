/* The primary's lease. Servers and sentinels must use the same numbers: a primary stops replying when its
 * lease expires, and a failover waits for that moment before it promotes a replica. */
#ifndef TORC_RECORD_LEASE_H
#define TORC_RECORD_LEASE_H

/* How long a renewal is valid, counted from the time at which the primary sent its request. */
#define LEASE_US 400000
/* How far the clocks of two machines may drift apart during one lease. A failover waits this much longer. */
#define LEASE_DRIFT_US 10000

#endif
