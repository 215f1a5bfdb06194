/* Keeps a burst of long replies from outrunning the eviction and compaction that make room for them. */
#ifndef TORC_EXEC_REPLY_BACKPRESSURE_H
#define TORC_EXEC_REPLY_BACKPRESSURE_H

#include "server/keyspace/keyspace.h"

struct compactor;

struct reply_backpressure {
    struct keyspace *keyspace; /* borrowed, as is the compactor */
    struct compactor *compactor;
    size_t seen_bytes;   /* of the unsent replies, at the last call */
    size_t wanted_bytes; /* of resident memory, for the next reply; 0: no request waits */
    int64_t measured_ms;
};

/* Whether requests for data must wait. Call it before each batch, and while they wait after each slice of
 * background work. It starts the work that ends the wait. */
bool reply_backpressure_holds(struct reply_backpressure *p);

#endif
