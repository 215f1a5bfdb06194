/* What a slow reader of a full sync has not read yet waits in unlinked files. overflow.c has the design. */
#ifndef TORC_REPL_OVERFLOW_H
#define TORC_REPL_OVERFLOW_H

#include "server/persist/persist.h"
#include "server/repl/core/file_queue.h"
#include "server/repl/primary/replicas.h"

#define OVERFLOW_ABOVE_BYTES ((int64_t)16 << 20) /* of unread snapshot or stream; less if memory is short */

struct overflow {
    struct persist *persist; /* borrowed, like all pointers here */
    struct resp_pool *pool;
    const bool *appendonly;
    uint64_t queues_created;
    bool was_unreadable; /* so later queues have no file */
};

struct file_queue *overflow_create_queue(struct overflow *o, void (*take)(void *owner, struct slice bytes),
                                         void *owner);
/* Like file_queue_turn, and logs a failure. */
bool overflow_step(struct overflow *o, struct file_queue *queue, bool wants_more);

/* Call in each turn of a near replica's sync, and for as long as it has a stream queue. Its connection may
 * hold `snapshot_bytes` besides the stream. */
void overflow_stream_turn(struct overflow *o, struct replica *replica, int64_t memory_max,
                          size_t snapshot_bytes);
/* The bytes of the stream that wait in memory to be added to its connection. */
uint64_t overflow_stream_memory(const struct replica *replica);

#endif
