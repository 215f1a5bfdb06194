/* What the safety of a failover rests on, one function for each rule. None can be left out: tests take each
 * away and look for what breaks (tests/sim/sentinel). */
#ifndef TORC_SENTINEL_FAILOVER_RULES_H
#define TORC_SENTINEL_FAILOVER_RULES_H

#include "sentinel/failover/observed_state.h"

/* A sentinel renews no primary below what it refused, ever again. */
bool rule_renews(uint64_t refused, uint64_t epoch);
/* Any majority that would renew the old primary has one among those that refused it. */
bool rule_majority_fenced(unsigned refused, unsigned sentinels);
/* Replicas go on to follow until the old primary cannot acknowledge any more. */
/* Sentinels that are none any more may have renewed it until their successors took over. */
int64_t rule_last_renewal(int64_t told_us, int64_t in_force_since_us);
bool rule_lease_is_over(int64_t ends_us, int64_t now_us);
/* So many replicas that have all they ever acknowledged have, together, all that was ever acknowledged. */
bool rule_enough_reported(unsigned told, unsigned needed);
/* Who has more: the epoch of the last entry counts before the offset, since a later primary may have had
 * less. */
int rule_compare(const struct member_position *a, const struct member_position *b);
/* Where a primary's stream ends only the run that wrote it can tell: a later one may have lost the end. */
bool rule_knows_stream_end(const struct member_position *primary, const char *led_by);
/* The old primary may go on under the next epoch if it never stopped since its own began. */
bool rule_may_confirm(const struct observed_state *primary, uint64_t epoch);

#endif
