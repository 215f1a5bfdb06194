/* How many bytes of values a maxdisk holds, for the server and for torc-ctl's plans. */
#ifndef TORC_METRICS_DISK_CAPACITY_H
#define TORC_METRICS_DISK_CAPACITY_H

#include <stdint.h>

#define SEGMENTS_MIN         8 /* that a limit must allow */
#define CLEANER_SEGMENTS     2
#define LIVE_PERCENT_MAX     80                  /* so the emptiest segment is always worth cleaning */
#define SERVER_SEGMENT_BYTES ((uint32_t)4 << 20) /* except in tests */

/* The bytes of records that a file of so many segments takes. The rest is room for the cleaner. */
static inline uint64_t segments_capacity(uint32_t limit, uint32_t segment_bytes) {
    const uint32_t held_back = CLEANER_SEGMENTS + 1; /* and the open one */
    return limit <= held_back ? 0 : (uint64_t)(limit - held_back) * segment_bytes / 100 * LIVE_PERCENT_MAX;
}

static inline uint64_t maxdisk_capacity(uint64_t maxdisk) {
    return segments_capacity((uint32_t)(maxdisk / SERVER_SEGMENT_BYTES), SERVER_SEGMENT_BYTES);
}

#endif
