/* Measures, in the background, the memory that no disk can free. */
#ifndef TORC_DISK_WATCH_H
#define TORC_DISK_WATCH_H

#include "common/base/budget.h"
#include "server/keyspace/disk/disk.h"

struct disk_watch {
    /* A round visits all keys. */
    struct stored_cursor at;
    uint64_t movable_bytes, long_sum, visits;
    double used_sum;          /* the used memory at each visit */
    uint64_t unmovable_bytes; /* the result of the latest complete round */
    uint64_t long_bytes;      /* the memory of long strings, also from that round */
    uint64_t stuck_bytes; /* the memory in use when no value could leave in this round, or the least since */
};

/* Continues the round. Call it at each tick. */
void disk_watch_memory(struct disk_watch *w, const struct disk *d, struct budget budget);
/* The memory that the data would need if long strings could not leave; 0 if none is on disk. */
uint64_t disk_watch_need_with_long_strings(const struct disk_watch *w, const struct disk *d);

#endif
