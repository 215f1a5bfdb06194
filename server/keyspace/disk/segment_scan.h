/* Reads a whole segment at once, and goes through its records, live or not. It ends before the first record
 * that is damaged; those behind it can still be read one by one. */
#ifndef TORC_DISK_SEGMENT_SCAN_H
#define TORC_DISK_SEGMENT_SCAN_H

#include "server/keyspace/disk/segments.h"

struct segment_scan {
    struct segment *segment;
    bool is_reading;
    bool is_abandoned;
    char *buffer;     /* owned */
    uint32_t at, end; /* the next record; behind the last sound one */
    struct io_job job;
};

/* The segment must not be open. It stays until the end of the scan. */
struct segment_scan *segment_scan_begin(struct segment *s);
/* At any time. Accepts NULL. */
void segment_scan_end(struct segment_scan **scan);

/* Once it has been read: the record at which it stands, or false at the end. */
bool segment_scan_peek(const struct segment_scan *scan, struct slice *record, struct cold_place *place);
static inline void segment_scan_advance(struct segment_scan *scan, struct slice record) {
    scan->at += (uint32_t)record.len;
}

#endif
