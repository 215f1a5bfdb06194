/* A model of one slot on its way between two groups, each with a primary and a replica. The step functions
 * and rules are the real ones (common/moves/move.h). The register, replication and failovers are modelled.
 *
 * Every server learns the records at its own pace, and the sentinels may act on any report that was ever
 * sent. There are no clocks: a timeout may come at any moment. */
#ifndef TORC_TESTS_SIM_SENTINEL_MOVE_WORLD_H
#define TORC_TESTS_SIM_SENTINEL_MOVE_WORLD_H

#include "tests/sim/sentinel/explore.h"

struct move_bounds {
    uint8_t writes;
    /* Of all kinds together: failovers, restarts, timeouts, broken links, damaged copies and rebuilds. */
    uint8_t faults;
    bool rebuilds; /* the sentinels and one primary may be lost together, and the register rebuilt by force */
    /* `acks` 0 with replicas that are not linked, so a failover can take a group back to any earlier state.
     */
    bool no_acks;
};

struct explore_result move_world_explore(const struct move_bounds *bounds, bool verbose);

#endif
