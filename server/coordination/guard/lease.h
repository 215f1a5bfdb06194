/* Computes when a primary's lease ends. A primary may reply while a majority of the sentinels, or every
 * replica that could replace it, has renewed its lease within LEASE_US.
 *
 * Times are those of io_elapsed_us, and 0 means never. */
#ifndef TORC_GUARD_LEASE_H
#define TORC_GUARD_LEASE_H

#include "common/failover/lease.h"
#include <stdint.h>

/* With less than this left of the sentinels' lease, a renewal has been missed, and the replicas are asked. */
#define LEASE_LOW_US 250000

/* Whether a renewal that was granted under the sentinel configuration `told` counts for a server that
 * knows `known`. Majorities of two different configurations need not overlap. */
bool lease_counts(uint64_t told, uint64_t known);
/* The end of the lease that a majority grants. `asked_us` holds, for each sentinel, when the last request
 * that it granted was sent. */
int64_t lease_of_majority(const int64_t *asked_us, unsigned count);
/* The end of the lease that requires all `count` grants. With a count of 0 it never ends (INT64_MAX). */
int64_t lease_of_all(const int64_t *asked_us, unsigned count);

#endif
