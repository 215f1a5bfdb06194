/* Estimates for data that may go to disk, of which only the totals are known. */
#ifndef TORC_METRICS_DATA_SIZE_H
#define TORC_METRICS_DATA_SIZE_H

#include "common/metrics/info_memory.h"

#define DATA_COLD_KEY_BYTES 56 /* of memory, for a short key whose value is on disk */
/* A key that takes less with its value has one that is too small to leave. */
#define DATA_SMALL_KEY_BYTES 96

/* How much stays in memory, however large the disk is, of keys that take `bytes` with all their values. */
static inline uint64_t data_resident_bytes(uint64_t keys, uint64_t bytes) {
    return keys && bytes / keys < DATA_SMALL_KEY_BYTES ? bytes : keys * DATA_COLD_KEY_BYTES;
}

/* By a server's INFO: the memory that its values on disk would take. */
static inline int64_t info_cold_bytes(struct slice info) {
    return info_text_int(info, "disk_saved_memory_bytes");
}

/* How much more data its disk lets it hold within `limit` of memory. The keys may fill that first. */
static inline int64_t info_disk_room(struct slice info, int64_t limit) {
    int64_t room = info_text_int(info, "disk_room_bytes"), keys = info_text_int(info, "disk_keys");
    if (keys == 0) return room;
    int64_t more_keys = limit / DATA_COLD_KEY_BYTES - keys;
    double for_keys = (double)more_keys * (double)info_cold_bytes(info) / (double)keys;
    return for_keys < 0 ? 0 : for_keys < (double)room ? (int64_t)for_keys : room;
}

#endif
