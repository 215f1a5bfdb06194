/* Counts a coordinator's attempts for the keys of each job queue, so that the sentinels can pin a queue that
 * keeps crossing shards (common/record/queue_pins.h). */
#ifndef TORC_TRANSACTION_QUEUE_CROSSINGS_H
#define TORC_TRANSACTION_QUEUE_CROSSINGS_H

#include "common/record/queue_pins.h"

/* Starts zeroed. */
struct queue_crossings {
    int64_t minute;
    uint64_t current[QUEUE_PINS], previous[QUEUE_PINS];
};

/* Counts an attempt that this pin would have saved. */
void queue_crossings_add(struct queue_crossings *q, const struct pin *pin, int64_t now_us);
void queue_crossings_write_info(struct queue_crossings q, struct buf *out, int64_t now_us);

#endif
