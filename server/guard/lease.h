/* For how long a primary may answer: while a majority of the sentinels has renewed it within 400 ms, or every
 * replica that could take its place. A renewal answers a question, and counts from when that was asked:
 * whoever refuses this primary later has stopped to renew it before.
 *
 * Times are those of io_elapsed_us; 0 is none. */
#ifndef TORC_GUARD_LEASE_H
#define TORC_GUARD_LEASE_H

#include "common/record/lease.h"
#include <stdbool.h>
#include <stdint.h>

/* Of a renewal, the configuration of the sentinels that it was given under, and the one that this server
 * knows: majorities of two of them need not meet. */
bool lease_counts(uint64_t told, uint64_t known);
/* `asked_us`: of each sentinel, when the question was asked that it answered last. */
int64_t lease_of_majority(const int64_t *asked_us, unsigned count);
/* The same, where each has to have answered; nobody there: for ever (INT64_MAX). */
int64_t lease_of_all(const int64_t *asked_us, unsigned count);

#endif
