/* A model of one group with `acks 1`, its old register, and two rival attempts to rebuild it. The rebuilds
 * run the real code of sentinel/rebuild. Servers and failovers are modelled, and decide by the real rules.
 *
 * There are no clocks and no leases: a server promises at any time, every register keeps working after it was
 * replaced, and a primary acknowledges a write whenever a replica links to it. The invariant is that the
 * latest primary has the acknowledged write. */
#ifndef TORC_TESTS_SIM_SENTINEL_REBUILD_WORLD_H
#define TORC_TESTS_SIM_SENTINEL_REBUILD_WORLD_H

#include "tests/sim/sentinel/explore.h"

struct rebuild_bounds {
    unsigned members;   /* at first; server 0 is the primary */
    unsigned newcomers; /* servers that the old register may add, all at once. At most 4 servers in all */
    unsigned failovers; /* by the old register. Each rebuilt one fails over once */
    unsigned rebuilds;  /* 1 or 2 */
    bool image;         /* server 1 may restart from an image of its disk in the first state */
    bool empty;         /* an empty server may answer at a member's address */
};

struct explore_result rebuild_world_explore(const struct rebuild_bounds *bounds, bool verbose);

#endif
