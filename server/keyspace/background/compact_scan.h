/* One pass over all keys that moves their memory out of slabs which are being evacuated (common/base/slab.h).
 * Commands, snapshots and slot moves go on between its steps, and notice nothing. */
#ifndef TORC_KEYSPACE_COMPACT_SCAN_H
#define TORC_KEYSPACE_COMPACT_SCAN_H

#include "common/base/list.h"
#include "server/keyspace/state/registry.h"

struct compact_scan {
    struct keyspace *keyspace; /* borrowed */
    int db;
    uint32_t table;
    size_t bucket;
    size_t state_kind; /* in the registry, which follows the keys */
    struct state_cursor state_cursor;
    struct link unfinished;        /* large values that need more steps; owned */
    uint64_t key_hits, key_misses; /* keys of which something was moved, and the others */
};

void compact_scan_init(struct compact_scan *scan, struct keyspace *ks);
/* Goes back to the first key. This also frees all that the scan holds. */
void compact_scan_rewind(struct compact_scan *scan);
/* Visits about `budget` allocations; false when the pass is complete. A value is put off to steps of its own
 * after `fields_max` of its elements. */
bool compact_scan_step(struct compact_scan *scan, size_t budget, size_t fields_max);

#endif
