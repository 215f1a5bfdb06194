/* Deletes the keys of hidden slots in slices, in all databases. Slots that this server serves are touched
 * only on request. The journal gets UNLINK commands, and no keyspace event is sent. */
#ifndef TORC_KEYSPACE_SLOT_DROP_H
#define TORC_KEYSPACE_SLOT_DROP_H

#include "common/slots/slot_set.h"
#include "server/keyspace/keyspace.h"

/* The position of a drop. Zero-initialised, it is at the beginning. */
struct slot_drop {
    unsigned slot;
    int db_index;
    uint64_t cursor;
    uint64_t dropped;     /* keys so far */
    bool includes_served; /* only while no client can use the data */
};

/* Deletes a few dozen keys or one table, between units. Returns false when the hidden slots of `slots` are
 * empty. */
bool slot_drop_step(struct slot_drop *drop, struct keyspace *ks, const struct slot_set *slots);

#endif
