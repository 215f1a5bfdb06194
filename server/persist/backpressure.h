/* What a snapshot holds in memory, of what changes before the disk has it, and what happens when that is
 * much.
 *
 *      up to max            nobody notices
 *      max to twice max     writes that would add to it go on at a pace that never uses up what is left,
 *                           however long the disk stands still: each waits for a moment
 *      next to nothing left the snapshot ends, and is put off
 *
 * One element may be larger than all that, and has to be in memory once to be saved: so the longest one does
 * not count. A slow disk is no failed one: in none of these cases is anything refused. */
#ifndef TORC_PERSIST_BACKPRESSURE_H
#define TORC_PERSIST_BACKPRESSURE_H

#include "common/io/io.h"

struct backpressure {
    struct io *io; /* borrowed */
    struct io_timer tick;
    int64_t limit; /* bytes at which writes wait; grows from tick to tick */
    int64_t ticked_us;
    int64_t bytes, shrunk_us; /* when last looked at, and since when they did not become fewer */
    int64_t max;              /* the same; 0: nothing is under way */
};

void backpressure_init(struct backpressure *s, struct io *io);
void backpressure_deinit(struct backpressure *s);
/* In each turn while something is under way, and once behind it with 0 bytes. */
void backpressure_update(struct backpressure *s, int64_t bytes, int64_t max);
/* Whether writes that would add to `bytes` wait. */
bool backpressure_blocks_writes(struct backpressure *s, int64_t bytes, int64_t max);
/* Why the snapshot has to be put off, or NULL. `longest`: bytes of a record that no buffer is made for. */
const char *backpressure_abort_reason(const struct backpressure *s, int64_t bytes, int64_t max,
                                      int64_t longest);

#endif
