/* Scripted worlds for transactions across shards (transfers.h), as in scenarios.h. Their shards are a few
 * milliseconds apart, so that transactions overlap and a fault can meet each of their steps. */
#ifndef TORC_TESTS_SIM_FAILOVER_TRANSFER_SCENARIOS_H
#define TORC_TESTS_SIM_FAILOVER_TRANSFER_SCENARIOS_H

#include "tests/sim/seeds.h"

/* Three shards and no fault. Every request is answered promptly and without an error, and batches form. */
void scenario_undisturbed_transfers(uint64_t seed, int safeguards, struct world_result *result);
/* All clients use the same two accounts, and each COMMIT takes long to arrive. */
void scenario_hot_accounts(uint64_t seed, int safeguards, struct world_result *result);
/* The accounts move between two shards all the time. */
void scenario_moving_accounts(uint64_t seed, int safeguards, struct world_result *result);
/* A primary's writes stop reaching its replicas, and then it dies: before it locks, once the coordinator has
 * executed, or as the coordinator. */
void scenario_lost_lock(uint64_t seed, int safeguards, struct world_result *result);
void scenario_lost_apply(uint64_t seed, int safeguards, struct world_result *result);
void scenario_lost_commit_record(uint64_t seed, int safeguards, struct world_result *result);
/* The coordinator dies after the participant has applied, and before the confirmation arrives. */
void scenario_lost_confirmation(uint64_t seed, int safeguards, struct world_result *result);
/* Only the coordinator has a commit record when it shuts down. Its successor reaches no replica, is asked
 * about the transaction, and dies. Then the first coordinator returns. */
void scenario_returning_commit_record(uint64_t seed, int safeguards, struct world_result *result);
/* A COMMIT is held up while both replicas of the participant get full syncs. Then one of them takes over. */
void scenario_lock_in_full_sync(uint64_t seed, int safeguards, struct world_result *result);
/* The second participant is slow, so the first asks about transactions that are still running. */
void scenario_slow_participant(uint64_t seed, int safeguards, struct world_result *result);
/* A reader takes so long to reach its second shard that the first gives up its lock. */
void scenario_expired_read_lock(uint64_t seed, int safeguards, struct world_result *result);
/* Without leases, an idle primary is replaced and does not learn of it. A COMMIT or an inquiry that is meant
 * for its successor reaches it. */
void scenario_commit_at_deposed_primary(uint64_t seed, int safeguards, struct world_result *result);
void scenario_inquiry_at_deposed_primary(uint64_t seed, int safeguards, struct world_result *result);
/* A client blocks on lists of two shards. The first shard hands over to a replica, and then gets an element.
 */
void scenario_blocked_during_handover(uint64_t seed, int safeguards, struct world_result *result);
/* Two scripts begin on different shards, and each calls the other's list. A seed kills one of the primaries
 * at one step, and CROSSED_CASES seeds in a row cover both at every step. In the next such pass it loses
 * power and restarts at once. Further passes have other timings. */
#define CROSSED_CASES 80
void scenario_crossed_scripts(uint64_t seed, int safeguards, struct world_result *result);
/* The same scripts without a fault. Either begins at each step of the other, and both must succeed. */
void scenario_staggered_scripts(uint64_t seed, int safeguards, struct world_result *result);

#endif
