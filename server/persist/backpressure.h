/* Backpressure on writes while a snapshot buffers old values that the disk has not taken yet. A full sync
 * uses it in the same way for the stream that loading replicas have yet to read.
 *
 *      up to max            writes are not affected
 *      max to twice max     writes that would add to the buffer are delayed briefly, at a rate that never
 *                           exhausts the headroom, however long the disk stalls
 *      almost twice max     the snapshot is aborted and postponed
 *
 * A single element may be larger than these limits and must be buffered once to be saved, so the longest one
 * is not counted. A slow disk is not a failed disk: no write is rejected in any of these cases. */
#ifndef TORC_PERSIST_BACKPRESSURE_H
#define TORC_PERSIST_BACKPRESSURE_H

#include "common/io/io.h"

struct backpressure {
    struct io *io; /* borrowed */
    struct io_timer tick;
    int64_t limit; /* writes wait above this many bytes; raised on each tick */
    int64_t ticked_us;
    int64_t bytes, shrunk_us; /* the size at the last update, and when it last decreased */
    int64_t max;              /* as of the last update; 0: idle */
};

void backpressure_init(struct backpressure *s, struct io *io);
void backpressure_deinit(struct backpressure *s);
/* Call in each turn while the buffer is in use, and once afterwards with 0 bytes. */
void backpressure_update(struct backpressure *s, int64_t bytes, int64_t max);
/* Whether writes that would add to `bytes` must wait. */
bool backpressure_blocks_writes(struct backpressure *s, int64_t bytes, int64_t max);
/* Returns why the snapshot must be aborted, or NULL. `longest` is the size of the largest single record,
 * which does not count against the limit. */
const char *backpressure_abort_reason(const struct backpressure *s, int64_t bytes, int64_t max,
                                      int64_t longest);

#endif
