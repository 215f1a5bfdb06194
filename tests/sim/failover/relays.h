/* Worlds in which each primary takes its replicas for members of one far site, so that one relays for the
 * other whichever server is the primary. TORC_SIM_RELAYS=1 makes every world such a one. */
#ifndef TORC_TESTS_SIM_FAILOVER_RELAYS_H
#define TORC_TESTS_SIM_FAILOVER_RELAYS_H

#include "tests/sim/seeds.h"

/* The value for the servers' option `site`. */
const char *relays_site(void);
/* Runs `world` with relays. It fails if no replica has used one. */
void relays_run(seeds_world world, uint64_t seed, int variant, struct world_result *result);

/* Each fault of a relay in turn: quorum writes go on, and the follower needs no sync. */
void scenario_failing_relay(uint64_t seed, int safeguards, struct world_result *result);
/* A follower is given a relay that is behind it: its data must not go back. */
void scenario_stale_relay(uint64_t seed, int safeguards, struct world_result *result);

#endif
