/* A small model of a pin change that moves one key from a source group to a target group. It runs the real
 * step functions (common/moves/pin_move.h). Adding and removing a pin are the same here. */
#ifndef TORC_TESTS_PIN_WORLD_H
#define TORC_TESTS_PIN_WORLD_H

#include "tests/sim/sentinel/explore.h"

struct pin_bounds {
    unsigned writes, faults;
    bool has_lock;  /* a transaction across shards has locked the key, and will write it */
    bool snapshots; /* the files are snapshots, for which the copy stage does not wait */
};

struct explore_result pin_world_explore(const struct pin_bounds *bounds, bool verbose);

#endif
