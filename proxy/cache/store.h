/* One thread's hot keys, and the cached replies to their reads.
 *
 *      hash of a key's name ─► hot key ─► its entries: one for each database, protocol, command and arguments
 *
 * Keys are known by their hashes alone. Two names with one hash are only dropped together: an entry's id
 * contains the name. */
#ifndef TORC_PROXY_CACHE_STORE_H
#define TORC_PROXY_CACHE_STORE_H

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "proxy/cache/budget.h"

struct cache_fill;
struct cache_counter;

struct cache_key {
    struct link entries;
    uint64_t reads;  /* in this period */
    unsigned misses; /* in this period, of reads that had no entry */
    struct budget budget;
};

struct cache_entry {
    struct link by_use, of_key;
    struct buf id, reply;
    struct cache_fill *fill; /* borrowed; the request for `reply` while it is in flight, then NULL */
    uint64_t serial;         /* orders that request among the thread's (request.serial) */
    int64_t asked_us;        /* when it was sent */
    int64_t expires_us;      /* the earliest time at which the key, or a field in the reply, may expire */
    uint16_t shard;          /* that was asked */
    bool is_too_large;       /* the reply was not kept */
    size_t bytes;            /* what it adds to cache_store.bytes */
};

struct cache_store {
    struct map keys, entries;       /* by hash; by id */
    struct link by_use;             /* entries, least recently used first */
    struct cache_counter *counters; /* owned; reads of keys that are not hot. NULL until the first read */
    uint32_t *missed;               /* owned; hashes of ids, for cache_store_missed_before, or NULL */
    size_t bytes, bytes_max;
    uint64_t *evictions; /* borrowed counter */
};

void cache_store_init(struct cache_store *s, uint64_t seed, uint64_t *evictions);
void cache_store_deinit(struct cache_store *s);
/* Forgets all keys and entries, and frees their memory. */
void cache_store_reset(struct cache_store *s);
/* Sets the limit, and evicts what exceeds it. */
void cache_store_limit(struct cache_store *s, size_t bytes_max);

/* Counts a read. Returns the key if it is hot, which it becomes with `reads_min` reads in one period. */
struct cache_key *cache_store_count_read(struct cache_store *s, uint64_t hash, unsigned reads_min);
/* Notes that a read of a hot key has found no entry. Returns whether the same happened shortly before. */
bool cache_store_missed_before(struct cache_store *s, uint64_t id_hash);
/* Ends a period. Keys with fewer than half of `reads_min` reads in it are no longer hot. */
void cache_store_end_period(struct cache_store *s, unsigned reads_min);

/* Returns the entry and marks it as used, or NULL. It is valid until the store changes. */
struct cache_entry *cache_store_find(struct cache_store *s, struct slice id);
/* Adds an entry without a reply. `id` is copied and must be new. */
struct cache_entry *cache_store_add(struct cache_store *s, struct cache_key *key, struct slice id);
/* Whether a reply of this size would be kept. */
bool cache_store_accepts(const struct cache_store *s, size_t reply_bytes);
/* Copies an accepted reply into the entry. */
void cache_store_keep(struct cache_store *s, struct cache_entry *e, struct slice reply);

/* These drop entries. Their keys stay hot. */
void cache_store_drop(struct cache_store *s, struct cache_entry *e);
bool cache_store_drop_key(struct cache_store *s, uint64_t hash); /* false: it had none */
void cache_store_drop_all(struct cache_store *s);

#endif
