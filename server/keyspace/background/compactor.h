/* Gives the keyspace's unused memory back: decides when to compact and how hard, and releases idle slabs.
 * The event loop runs its steps in slices. The options and figures are those of Redis's active
 * defragmentation. */
#ifndef TORC_KEYSPACE_COMPACTOR_H
#define TORC_KEYSPACE_COMPACTOR_H

#include "common/base/slab_pool.h"
#include "server/keyspace/background/compact_scan.h"
#include "server/module/module.h"

struct conf;

struct compactor_conf {
    bool enabled;
    uint64_t ignore_bytes;
    int threshold_lower, threshold_upper; /* reclaimable bytes, in percent of the allocated ones */
    int cycle_min, cycle_max;             /* percent of the data thread's time */
    int cycle_us;
    int64_t max_scan_fields;
};

struct compactor {
    struct compactor_conf conf;
    struct keyspace *keyspace; /* borrowed, as is its pool */
    struct slab_pool *pool;
    enum { COMPACTOR_IDLE, COMPACTOR_PLANNING, COMPACTOR_SCANNING, COMPACTOR_ENDING } phase;
    bool upkeep;           /* the pool or a sweep has work, which comes before the phase's work */
    int unswept_databases; /* those below this number may have empty tables of slots to close */
    int effort;            /* percent of the thread's time for this pass; 0 while idle */
    bool over_limit;       /* the waste takes the server over maxmemory */
    struct compact_scan scan;
    size_t review_at_bytes;              /* the slabs' size at which the next review is due before its tick */
    uint64_t review_at_evicted;          /* the same for evicted keys */
    unsigned pause_ticks, backoff_ticks; /* left until the next pass; and in all, after the last one */
    size_t left_bytes;                   /* reclaimable after the last pass */
    int64_t began_ms, total_ms;          /* of the pass under way; of earlier ones */
    uint64_t passes;                     /* that have ended */
    uint64_t hits_at_reset, misses_at_reset;
};

/* `ks` is borrowed; its account has a pool. */
void compactor_start(struct compactor *c, struct keyspace *ks);
void compactor_deinit(struct compactor *c);

/* Decides now whether there is work. */
void compactor_review(struct compactor *c);
/* For each turn: under eviction, the waste can grow by a tenth between two ticks. */
void compactor_turn(struct compactor *c);
/* Releases all idle slabs, in the coming slices (MEMORY PURGE). */
void compactor_purge(struct compactor *c);
/* Like compactor_purge, for requests that wait for the memory. A pass also gets the greatest effort. */
void compactor_hurry(struct compactor *c);

static inline bool compactor_has_work(const struct compactor *c) {
    return c->upkeep || c->phase != COMPACTOR_IDLE;
}
/* The length of the next slice. Over maxmemory it grows with the time that this turn's requests took, up to
 * twice its length, or three times after slow requests, so that compaction keeps up with them. */
int64_t compactor_slice_us(const struct compactor *c, int64_t requests_us);
/* The percentage of the thread's time for slices like the next one. */
int compactor_share(const struct compactor *c);
/* Works for some microseconds. False ends the slice. */
bool compactor_step(struct compactor *c);

/* For INFO. */
struct compactor_stats {
    uint64_t hits, misses, key_hits, key_misses;
    uint64_t total_ms, current_ms;
};
struct compactor_stats compactor_stats(const struct compactor *c);

extern const struct module compactor_module; /* self: the compactor */

#endif
