/* A takeover during transfers between three shards, whose copies at the standby site stop at different
 * moments. Before that, primaries hand over and standby servers restart.
 *
 * Afterwards, the receipts (ledger.h) tell which transfers one shard has and another lacks. The first shard
 * must have a finding with the keys of each of them, and no other finding. */
#ifndef TORC_TESTS_SIM_FAILOVER_HALF_TRANSFERS_H
#define TORC_TESTS_SIM_FAILOVER_HALF_TRANSFERS_H

#include "tests/sim/seeds.h"

void scenario_half_transfers(uint64_t seed, int unused, struct world_result *result);

#endif
