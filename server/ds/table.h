/* The hash table of the keyspace and of large hashes and sets.
 *
 * Items are opaque pointers (below 2^48); the table knows of an item its hash alone. Buckets are one cache
 * line of eight slots; a byte of the hash (the tag) is compared for all eight at once, so a lookup touches
 * the bucket and the item it finds, seldom more:
 *
 *      ┌─────────────┬───────────────┬─────────────────────────────┐
 *      │ tag0 … tag7 │ bits0 … bits7 │ item0 … item7, 6 bytes each │   64 bytes
 *      └─────────────┴───────────────┴─────────────────────────────┘
 *        tag 0: empty      tag7 = 1: item7 points to an overflow bucket of the same shape
 *        bits: the mark for walks (1), more of the tag (3), the hash bits that the next splits ask for (4)
 *
 * An overflow bucket begins short: its memory ends after item3. bits7 of the bucket before it is its size.
 *
 * It grows by linear hashing: two buckets are split per 13 insertions, so it is well filled at any size and
 * no insertion does more than one split. Four splits of five decide by the bits in the slots, without
 * touching the items. It shrinks the same way.
 *
 * Positions (bucket and slot) are valid until the next insertion or removal. Items may be exchanged in place.
 *
 * A walk (snapshot) visits every item that existed when it began, exactly once, whatever is inserted,
 * removed, split or moved meanwhile: each slot has a mark that travels with the item (table_walk_*). */
#ifndef TORC_DS_TABLE_H
#define TORC_DS_TABLE_H

#include "common/base/prefetch.h"
#include "common/base/rng.h"
#include "common/kernels/match.h"
#include "server/ds/deadlines.h"
#include "server/ds/segvec.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define BUCKET_SLOTS    8
#define BUCKET_SHIFT    6 /* log2 of a bucket's size */
#define BUCKET_CHAINED  1 /* tag of the last slot when it holds the overflow pointer */
#define ITEM_BITS       48
#define ITEM_BYTES      (ITEM_BITS / 8)
#define SLOT_MARK       0x80 /* the walk parity of the item */
#define SLOT_CHECK      0x70
#define SLOT_SPLIT_BITS 4

struct bucket {
    uint8_t tags[BUCKET_SLOTS];
    uint8_t bits[BUCKET_SLOTS];
    uint8_t items[BUCKET_SLOTS][ITEM_BYTES];
};
_Static_assert(sizeof(struct bucket) == 1 << BUCKET_SHIFT, "a bucket is one cache line");

/* Hash of an item, as it was inserted with. Called for some of the splits. */
typedef uint64_t (*table_hash_fn)(const void *owner, const void *item);

struct table {
    size_t count;       /* items */
    uint32_t level;     /* buckets [0, 2^level) exist, and those split so far beyond */
    uint8_t parity;     /* 0 or SLOT_MARK, which new items get; items with the other are still to be walked */
    uint8_t pins;       /* while not 0 the table does not shrink (walks, scans in slices) */
    uint32_t overflow;  /* the size of all overflow buckets, in units of 8 bytes */
    uint32_t chain_max; /* longest chain seen, in buckets beyond the first */
    struct segvec buckets;
    struct deadlines *deadlines; /* owned by the table's owner; kept in step with splits; NULL: none */
    table_hash_fn hash_of;
    const void *owner; /* handed to hash_of; borrowed */
};

_Static_assert(offsetof(struct table, deadlines) <= 64, "a lookup reads one cache line of an aligned table");

struct table_pos {
    struct bucket *bucket;
    unsigned slot;
};

void table_init(struct table *t, table_hash_fn hash_of, const void *owner);
/* Frees the buckets. Items are the owner's: take them out first (table_drain) or free them elsewhere. */
void table_deinit(struct table *t);
/* Frees the buckets of a drained table, about `bytes` of them; true when nothing is left. */
bool table_deinit_step(struct table *t, size_t bytes);

static inline uint8_t table_tag(uint64_t hash) {
    uint8_t tag = (uint8_t)(hash >> 56);
    return tag < 2 ? tag + 2 : tag;
}

/* The hash bits beside the tag, at their place in a slot's `bits`. */
static inline uint8_t table_check(uint64_t hash) {
    return (uint8_t)(hash >> 48) & SLOT_CHECK;
}

static inline size_t table_bucket_index(const struct table *t, uint64_t hash) {
    size_t index = hash & (((size_t)2 << t->level) - 1);
    return index - ((size_t)(index >= t->buckets.count) << t->level); /* a branch could only be guessed */
}

static inline struct bucket *table_bucket(const struct table *t, size_t index) {
    return segvec_at_shift(&t->buckets, index, BUCKET_SHIFT);
}

/* Bit i set: slot i carries `tag`. */
static inline unsigned bucket_match(const struct bucket *b, uint8_t tag) {
    return match_eight(b->tags, tag);
}

/* One load, which begins in the field before the item so that it never leaves the bucket. */
static inline void *bucket_item(const struct bucket *b, unsigned slot) {
    uint64_t word;
    size_t end = offsetof(struct bucket, items) + ((size_t)slot + 1) * ITEM_BYTES;
    memcpy(&word, (const char *)b + end - sizeof(word), sizeof(word));
    return (void *)(uintptr_t)(word >> (64 - ITEM_BITS));
}
static inline void bucket_set_item(struct bucket *b, unsigned slot, const void *item) {
    memcpy(b->items[slot], &item, ITEM_BYTES); /* little-endian: the low bytes come first */
}
static inline bool bucket_chained(const struct bucket *b) {
    return b->tags[BUCKET_SLOTS - 1] == BUCKET_CHAINED;
}
static inline struct bucket *bucket_next(const struct bucket *b) {
    return bucket_chained(b) ? bucket_item(b, BUCKET_SLOTS - 1) : NULL;
}
static inline size_t bucket_next_bytes(const struct bucket *b) { /* of a bucket that is chained */
    return b->bits[BUCKET_SLOTS - 1];
}
/* Bit i set: slot i holds an item. */
static inline unsigned bucket_occupied(const struct bucket *b) {
    unsigned free = bucket_match(b, 0);
    return ~(free | (unsigned)bucket_chained(b) << (BUCKET_SLOTS - 1)) & ((1u << BUCKET_SLOTS) - 1);
}
/* Whether a slot whose tag matches also has the check bits of `hash`. */
static inline bool slot_has_hash(const struct bucket *b, unsigned slot, uint64_t hash) {
    return (b->bits[slot] & SLOT_CHECK) == table_check(hash);
}
static inline void *table_item(struct table_pos pos) {
    return bucket_item(pos.bucket, pos.slot);
}

/* The bucket where looking for a hash begins, good until the next insertion or removal; NULL: the table has
 * none. */
static inline __attribute__((always_inline)) struct bucket *table_home(const struct table *t, uint64_t hash) {
    return t->buckets.count ? table_bucket(t, table_bucket_index(t, hash)) : NULL;
}

/* Finds the item for which eq(item, key) holds, from the home of its hash on. Inlined, so that `eq` is too.
 */
static inline __attribute__((always_inline)) void *
table_find_from(struct bucket *home, uint64_t hash, bool (*eq)(const void *item, const void *key),
                const void *key, struct table_pos *pos) {
    uint8_t tag = table_tag(hash);
    for (struct bucket *b = home; b; b = bucket_next(b)) {
        for (unsigned hits = bucket_match(b, tag); hits; hits &= hits - 1) {
            unsigned slot = (unsigned)__builtin_ctz(hits);
            void *item = bucket_item(b, slot);
            if (eq(item, key)) {
                *pos = (struct table_pos){b, slot};
                return item;
            }
        }
    }
    return NULL;
}
static inline __attribute__((always_inline)) void *table_find(const struct table *t, uint64_t hash,
                                                              bool (*eq)(const void *item, const void *key),
                                                              const void *key, struct table_pos *pos) {
    return table_find_from(table_home(t, hash), hash, eq, key, pos);
}

/* Prefetch in three stages, for lookups that come in batches: first all buckets, then the items whose tag
 * matches, then what lies behind those buckets where none did (one key in eight, between two doublings of the
 * table). Advice only: nothing found here may be kept. */
static inline void table_prefetch_bucket(const struct table *t, uint64_t hash) {
    const struct bucket *home = table_home(t, hash);
    if (home) prefetch(home);
}
/* What a search that came to a bucket touches next. */
struct table_step {
    const char *to;     /* good to prefetch in any case, and to read if items are */
    bool item, chained; /* the first item whose tag matches; the next bucket of the chain; neither: none */
    bool final;         /* the search ends here, or very likely with that item */
};
/* Made without branches, which could only be guessed. Not for overflow buckets: it reads the last item. */
static inline struct table_step table_next_step(const struct bucket *at, uint64_t hash) {
    unsigned hits = bucket_match(at, table_tag(hash));
    unsigned slot = (unsigned)__builtin_ctz(hits | 1u << (BUCKET_SLOTS - 1));
    uintptr_t word = (uintptr_t)bucket_item(at, slot);
    bool item = hits != 0, goes_on = item | bucket_chained(at);
    const char *to = (const char *)(goes_on ? word : (uintptr_t)at);
    bool found = item & slot_has_hash(at, slot, hash);
    return (struct table_step){to, item, goes_on != item, goes_on == found};
}
static inline struct table_step table_first_step(const struct table *t, uint64_t hash) {
    const struct bucket *home = table_home(t, hash);
    return home ? table_next_step(home, hash) : (struct table_step){.to = (const char *)t, .final = true};
}
/* The first item that agrees with the hash in its tag and check bits: nearly always the one that a
 * search would find. NULL: a search would find none. It touches no item. */
static inline __attribute__((always_inline)) void *table_guess_at(const struct table *t, uint64_t hash,
                                                                  struct table_pos *pos) {
    for (struct bucket *b = table_home(t, hash); b; b = bucket_next(b))
        for (unsigned hits = bucket_match(b, table_tag(hash)); hits; hits &= hits - 1) {
            unsigned slot = (unsigned)__builtin_ctz(hits);
            if (!slot_has_hash(b, slot, hash)) continue;
            *pos = (struct table_pos){b, slot};
            return bucket_item(b, slot);
        }
    return NULL;
}
const void *table_guess(const struct table *t, uint64_t hash);
/* Prefetches where `count` searches come to next, and where a chain goes on, what lies behind its bucket. */
void table_prefetch_steps(const struct table_step *steps, const uint64_t *hashes, size_t count);
/* Items and chains for all of these, whose buckets were prefetched. */
void table_prefetch_items(const struct table *t, const uint64_t *hashes, size_t count);

/* Grows an empty table for `count` items, but no further than is quickly done. */
void table_reserve(struct table *t, size_t count);
/* Adds an item whose key is known to be absent; it counts as walked. */
struct table_pos table_insert(struct table *t, uint64_t hash, void *item);
/* Takes the item at `pos`, whose hash is `hash`, out; the caller owns it now. */
void table_remove(struct table *t, uint64_t hash, struct table_pos pos);
/* Merges up to `budget` buckets that a table grown sparse while it was pinned should not have; true: more to
 * do. */
bool table_trim(struct table *t, size_t budget);
/* Puts `item`, of the same key and hash, in the place of the one at `pos`. */
static inline void table_replace(struct table_pos pos, void *item) {
    bucket_set_item(pos.bucket, pos.slot, item);
}

/* Calls `visit` for the items of the bucket that `cursor` names and returns the next cursor, 0 at the end.
 * Items that are there from the first call to the last are visited at least once, whatever happens to the
 * table in between. `visit` must not change the table; cursors are below the number of buckets. */
typedef void (*table_visit_fn)(void *arg, void *item);
uint64_t table_scan(const struct table *t, uint64_t cursor, table_visit_fn visit, void *arg);

/* Calls `visit` for every item of bucket `index` and its chain. */
void table_each_in_bucket(const struct table *t, size_t index, table_visit_fn visit, void *arg);
void table_each(const struct table *t, table_visit_fn visit, void *arg);

/* An item drawn uniformly (but for buckets of more than 18 items, and for tables that a walk keeps from
 * shrinking and that are all but empty), or NULL when empty. */
void *table_random(const struct table *t, struct rng *rng);

/* Takes out up to `budget` items and hands each to `take`; true when the table is empty. An empty bucket
 * costs one of the budget as well. The cursor starts as 0; no insertion meanwhile. */
bool table_drain(struct table *t, size_t *bucket_cursor, size_t budget, table_visit_fn take, void *arg);

size_t table_bytes(const struct table *t);

/* --- compaction (common/base/slab.h) --- */
/* Returns the item's new address, or the old one. */
typedef void *(*table_move_fn)(void *arg, void *item);
/* Moves buckets, the memory of the index of deadlines, and items (unless `move` is NULL) until the budget is
 * spent; true when it is through. The cursor starts as 0. The table may change between calls; only items that
 * a split moves meanwhile can be missed. */
bool table_compact(struct table *t, size_t *cursor, size_t *budget, table_move_fn move, void *arg);
/* See segvec_trim. */
void table_release_slack(struct table *t);

/* --- walks --- */
/* Begins a walk: every item now in the table is to be visited. The one before must have ended. */
void table_walk_begin(struct table *t);
static inline bool table_walked(const struct table *t, struct table_pos pos) {
    return (pos.bucket->bits[pos.slot] & SLOT_MARK) == t->parity;
}
static inline void table_set_walked(const struct table *t, struct table_pos pos) {
    pos.bucket->bits[pos.slot] = (uint8_t)((pos.bucket->bits[pos.slot] & ~SLOT_MARK) | t->parity);
}
/* Visits a few of the items that are left to visit in the bucket at *cursor (a bucket number, from 0 up; the
 * table grows only beyond it) and marks them; false when the walk is through. With visit NULL it only marks,
 * which is how an aborted walk ends. */
bool table_walk_step(struct table *t, size_t *cursor, table_visit_fn visit, void *arg);
void table_walk_end(struct table *t);

#endif
