/* The planner: decides which slots change their owner, so that each shard carries its share. It does no I/O.
 */
#ifndef TORC_CTL_BALANCE_H
#define TORC_CTL_BALANCE_H

#include "common/slots/slot_map.h"

/* A shard that neither gives nor takes is left out, with its slots. */
struct balance_shard {
    double weight; /* its share, relative to the others; 0: it gives up all its slots */
    bool gives, takes;
};

struct balance_request {
    const struct balance_shard *shards;
    unsigned shard_count;
    const double *cost; /* of each slot, such as its bytes; NULL: slots are counted */
    /* Nothing moves while each shard's cost is within this fraction of its share. Not used if slots are
     * counted. */
    double tolerance;
};

/* Changes `owner`, which maps each slot to an index of `shards` or to SLOT_MAP_NONE. Slots without an owner
 * stay so. Returns false, and changes nothing, if no shard that takes slots has a weight. */
bool balance_slots(const struct balance_request *request, uint16_t owner[SLOTS_COUNT]);

#endif
