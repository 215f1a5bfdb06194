/* Scripted worlds for pipelines.h, in which primaries fail while their replies are on the way. Each is a
 * seeds_world whose variant is the number of shards. With several shards, slots move all the time. The seed
 * decides whether there are acks. */
#ifndef TORC_TESTS_SIM_FAILOVER_ONCE_SCENARIOS_H
#define TORC_TESTS_SIM_FAILOVER_ONCE_SCENARIOS_H

#include "tests/sim/failover/world.h"

/* The proxy's connections to a living primary are reset, closed or cut, and the primary hands its
 * role over. No client gets an error, and no write is lost even without acks. */
void scenario_lost_connections(uint64_t seed, int shards, struct world_result *result);
/* The same with connections that go silent. */
void scenario_silent_connections(uint64_t seed, int shards, struct world_result *result);
/* A primary crashes, goes silent, or restarts with its whole shard. Its successor may just have had a full
 * sync or a restart. No client gets an error. */
void scenario_lost_primaries(uint64_t seed, int shards, struct world_result *result);
/* A whole shard stays down for longer than requests wait by default, or loses power. If the seed gives the
 * proxy `wait-for-keys *`, no client gets an error. */
void scenario_long_outages(uint64_t seed, int shards, struct world_result *result);

/* Without acks, the first successor lacks some writes, and fails while the proxy repeats them. The second
 * successor has their first attempts. The world fails unless that happens. */
void scenario_lost_successor(uint64_t seed, int shards, struct world_result *result);
/* The same, but the requests fail before the second successor comes. Their errors must admit that they may
 * have run. */
void scenario_late_second_successor(uint64_t seed, int shards, struct world_result *result);
/* The same, but the second successor is of the old release (planted_receipts.h). */
void scenario_old_second_successor(uint64_t seed, int shards, struct world_result *result);

/* The failed primary or its successor is of the old release, or the successor has its data from one. Clients
 * may get errors. */
void scenario_mixed_releases(uint64_t seed, int shards, struct world_result *result);

/* These have random faults (faults.h). In the second, old servers are upgraded one by one, and then rolled
 * back. */
void scenario_any_faults(uint64_t seed, int shards, struct world_result *result);
void scenario_upgrade_and_rollback(uint64_t seed, int shards, struct world_result *result);

#endif
