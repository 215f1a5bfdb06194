/* A model of one group with `acks 1`: servers 0 and 1 at the main site, and 2 and 3 at the standby. Records
 * are changed, failovers decided and registers rebuilt by the real code. The servers are modelled.
 *
 * A failover or a rebuild is one move, in which any subset of the servers answers; failover_world.h and
 * rebuild_world.h cover the orders within them. Servers take records and replicate at any time, or never.
 * There are no leases, and every register keeps working after it was replaced. The invariants:
 *
 *      the latest primary has every acknowledged write. A takeover gives up only those that its servers lack,
 *      and those that the old site acknowledges afterwards
 *      neither a primary nor the votes come to the standby site unasked
 *      a returning server never finds its group in an earlier epoch, which would make it drop its data */
#ifndef TORC_TESTS_SIM_SENTINEL_STANDBY_WORLD_H
#define TORC_TESTS_SIM_SENTINEL_STANDBY_WORLD_H

#include "tests/sim/sentinel/explore.h"

/* How often each may happen. The first failover after a rebuild and the handover of a switch are free. */
struct standby_bounds {
    uint8_t writes, failovers, switches, rebuilds, takeovers;
    uint8_t toggles; /* the standby is named, or ended */
    bool unnamed;    /* there is none at first */
};

/* What has happened in some state, so that a test can tell that the model gets anywhere. */
enum {
    STANDBY_SWITCHED = 1,
    STANDBY_REBUILT_ALONE = 2, /* the main site, without any server of the standby */
    STANDBY_RETURNED = 4,      /* a server of the old site has given up a write, and follows the new site */
    STANDBY_MARKS_CHANGED = 8,
};

struct explore_result standby_world_explore(const struct standby_bounds *bounds, unsigned *reached,
                                            bool verbose);

#endif
