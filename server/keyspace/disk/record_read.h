/* Reads one record from anywhere in the file, and verifies it. */
#ifndef TORC_DISK_RECORD_READ_H
#define TORC_DISK_RECORD_READ_H

#include "common/io/io_file.h"
#include "server/keyspace/disk/segments.h"

#define RECORD_DAMAGED "Its checksum is wrong"
#define RECORD_INVALID "Its record describes no value"

struct record_read {
    struct link link; /* the owner's from `done` on */
    struct cold_place place;
    struct segments *file;
    bool holds_segment; /* otherwise the segment of `place` may be gone */
    void (*done)(struct record_read *read);
    struct slice record; /* valid from `done` until the end, if there is no error */
    const char *error;   /* a constant; NULL: none */
    int64_t since_us;
    char *buffer; /* owned */
    size_t buffer_bytes;
    struct iovec part;
    struct io_file_op op;
};

/* `done` comes from io_turn, or at once if the segment is still in memory. It must not change the keyspace.
 */
void record_read_begin(struct record_read *read, struct cold_place place,
                       void (*done)(struct record_read *read));
/* After `done`: lets the segment go, and keeps the record in memory. */
void record_read_release_segment(struct record_read *read);
/* After `done`. The segment stays until then, unless it was released. */
void record_read_end(struct record_read *read);
/* The same as `begin`, but it blocks until the record is there. */
void record_read_blocking(struct record_read *read, struct cold_place place);

/* For how long the oldest read in flight has been waiting; 0: there is none. */
int64_t record_reads_age_us(const struct segments *f);

#endif
