/* Growth, removal, cursors.
 *
 * Linear hashing: with n buckets and level = floor(log2 n), an item lives in bucket (hash mod 2^(level+1)) if
 * that exists, else in (hash mod 2^level). Bucket n is made by splitting bucket n - 2^level on hash bit
 * `level`; merging is the reverse. Between a quarter of its capacity and all of it the table stays as it is.
 *
 * A bucket's depth is the number of hash bits that lead to it. An item is inserted with the four hash bits
 * above those, its split bits. A split uses up the lowest, and a merge puts it back. After four splits none
 * may be left, so every fifth split of a bucket asks hash_of and renews them (renews_split_bits).
 *
 * A chain is kept dense: removal fills the hole from the chain's last bucket and frees that when it is empty.
 */
#include "server/ds/table.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "common/base/slab_pool.h"
#include <string.h>

#define PAIR_LOAD       13 /* items in two buckets */
#define SHORT_SLOTS     4  /* two thirds of the overflow buckets need no more */
#define SHORT_BYTES     offsetof(struct bucket, items[SHORT_SLOTS])
#define CROWDED_LOAD    9 /* see defers_split */
#define CROWDED_BYTES   ((size_t)16 << 20)
#define RENEWAL_CLASSES 4    /* see renews_split_bits */
#define RESERVED_MAX    4096 /* buckets */
#define SPLIT_MASK      ((1u << SLOT_SPLIT_BITS) - 1)
#define RANDOM_BOUND    18 /* rejection sampling: items of a bucket that have an equal chance */
#define RANDOM_DRAWS    2000
#define DRAIN_AHEAD     4 /* buckets whose items are fetched while others are freed */
#define PREFETCH_GROUP  64
#define CATCH_UP    8 /* merges for a removal, where a pinned table grew sparse; else there is one to do */
#define WALK_AHEAD  4 /* the same for visits; and as far beyond, for the buckets themselves */
#define WALK_VISITS 4 /* items of a step: each may be a page that is slow to come */

static size_t capacity(const struct table *t) {
    return t->buckets.count * PAIR_LOAD / 2;
}

void table_init(struct table *t, table_hash_fn hash_of, const void *owner) {
    memset(t, 0, sizeof(*t));
    segvec_init(&t->buckets, BUCKET_SHIFT);
    t->hash_of = hash_of;
    t->owner = owner;
}

/* Frees the overflow buckets behind `first`, which still points to them. */
static void chain_free(struct table *t, const struct bucket *first) {
    size_t bytes = bucket_next_bytes(first);
    for (struct bucket *b = bucket_next(first); b;) {
        struct bucket *next = bucket_next(b);
        size_t next_bytes = bucket_next_bytes(b);
        slab_free(b, bytes);
        t->overflow -= (uint32_t)bytes / 8;
        b = next;
        bytes = next_bytes;
    }
}

void table_deinit(struct table *t) {
    for (size_t i = 0; i < t->buckets.count && t->overflow; i++)
        chain_free(t, table_bucket(t, i));
    segvec_deinit(&t->buckets);
    t->count = 0;
}

bool table_deinit_step(struct table *t, size_t bytes) {
    must(t->count == 0 && t->overflow == 0);
    return segvec_deinit_step(&t->buckets, bytes);
}

/* --- one bucket --- */

/* What a slot holds. */
struct hand {
    uint8_t tag, bits;
    void *item;
};

static struct hand bucket_get(const struct bucket *b, unsigned slot) {
    return (struct hand){b->tags[slot], b->bits[slot], bucket_item(b, slot)};
}

static void bucket_put(struct bucket *b, unsigned slot, struct hand h) {
    b->tags[slot] = h.tag;
    b->bits[slot] = h.bits;
    bucket_set_item(b, slot, h.item);
}

/* Not inlined, so that the compiler does not take a short bucket for an allocation that is too small. */
__attribute__((noinline)) static struct bucket *overflow_create(struct table *t, size_t bytes) {
    t->overflow += (uint32_t)bytes / 8;
    return memset(slab_alloc(bytes), 0, offsetof(struct bucket, items)); /* a write first: see table_split */
}

/* Makes the last slot of a full bucket the pointer to a new overflow bucket, into which its item moves. */
static struct bucket *chain_extend(struct table *t, struct bucket *b) {
    struct bucket *more = overflow_create(t, SHORT_BYTES);
    bucket_put(more, 0, bucket_get(b, BUCKET_SLOTS - 1));
    bucket_put(b, BUCKET_SLOTS - 1, (struct hand){BUCKET_CHAINED, SHORT_BYTES, more});
    return more;
}

/* Returns the bucket behind `b`. If that is short and full, a whole one replaces it. */
static struct bucket *chain_next_for_append(struct table *t, struct bucket *b) {
    struct bucket *next = bucket_next(b);
    if (bucket_next_bytes(b) != SHORT_BYTES || bucket_match(next, 0) % (1u << SHORT_SLOTS) != 0) return next;
    next = memcpy(overflow_create(t, sizeof(*next)), next, SHORT_BYTES);
    chain_free(t, b);
    bucket_put(b, BUCKET_SLOTS - 1, (struct hand){BUCKET_CHAINED, sizeof(*next), next});
    return next;
}

static struct table_pos bucket_append(struct table *t, struct bucket *b, struct hand h) {
    for (uint32_t depth = 0;; depth++) {
        unsigned free = bucket_match(b, 0);
        if (free) {
            unsigned slot = (unsigned)__builtin_ctz(free);
            bucket_put(b, slot, h);
            if (depth > t->chain_max) t->chain_max = depth;
            return (struct table_pos){b, slot};
        }
        b = bucket_chained(b) ? chain_next_for_append(t, b) : chain_extend(t, b);
    }
}

/* --- growth --- */

#define HAND_STACK 64 /* items of a chain that is dealt out anew */

static size_t chain_count(const struct bucket *b) {
    size_t n = 0;
    for (; b; b = bucket_next(b))
        n += (size_t)__builtin_popcount(bucket_occupied(b));
    return n;
}

/* Takes all items of the chain into `hand` and leaves the bucket empty and unchained. */
static size_t chain_pick_up(struct table *t, struct bucket *b, struct hand *hand) {
    size_t n = 0;
    for (const struct bucket *c = b; c; c = bucket_next(c))
        for (unsigned used = bucket_occupied(c); used; used &= used - 1)
            hand[n++] = bucket_get(c, (unsigned)__builtin_ctz(used));
    chain_free(t, b);
    memset(b, 0, sizeof(*b));
    return n;
}

static uint8_t with_split_bits(uint8_t bits, uint64_t split_bits) {
    return (uint8_t)((bits & ~SPLIT_MASK) | (split_bits & SPLIT_MASK));
}

/* The low bits of the index, which both halves of a split inherit, spread the renewals over the levels.
 * In a smaller table those bits are not yet fixed. */
static bool renews_split_bits(const struct table *t, size_t index) {
    return t->buckets.count <= RENEWAL_CLASSES ||
           (t->level + index % RENEWAL_CLASSES) % (SLOT_SPLIT_BITS + 1) == 0;
}

static void table_split(struct table *t) {
    size_t from_index = t->buckets.count - ((size_t)1 << t->level), to_index = t->buckets.count;
    segvec_push(&t->buckets);
    struct bucket *from = table_bucket(t, from_index), *to = table_bucket(t, to_index);
    /* A fresh page wants a write first: a read would map the zero page, and the write behind it would have to
     * tell all cores that it is gone. */
    to->tags[0] = 0;
    size_t n = chain_count(from);
    struct hand stack[HAND_STACK], *hand = n <= HAND_STACK ? stack : mem_alloc(n * sizeof(*hand));
    chain_pick_up(t, from, hand);
    bool renews = renews_split_bits(t, from_index);
    for (size_t i = 0; renews && i < n; i++)
        prefetch(hand[i].item);
    for (size_t i = 0; i < n; i++) {
        uint64_t above = renews ? t->hash_of(t->owner, hand[i].item) >> t->level : hand[i].bits & SPLIT_MASK;
        hand[i].bits = with_split_bits(hand[i].bits, above >> 1);
        bucket_append(t, above & 1 ? to : from, hand[i]);
    }
    if (hand != stack) mem_free(hand);
    if (t->deadlines) {
        deadlines_resize(t->deadlines, t->buckets.count);
        uint32_t bound = deadlines_bound(t->deadlines, from_index);
        if (bound != UINT32_MAX) deadlines_lower(t->deadlines, to_index, bound);
    }
    if (t->buckets.count == (size_t)2 << t->level) t->level++;
}

/* Puts back the split bit that the items of this chain have in common. */
static void chain_unsplit(struct bucket *b, unsigned bit) {
    for (; b; b = bucket_next(b))
        for (unsigned slot = 0; slot + bucket_chained(b) < BUCKET_SLOTS; slot++)
            b->bits[slot] = with_split_bits(b->bits[slot], (unsigned)b->bits[slot] << 1 | bit);
}

static void table_merge(struct table *t) {
    if (t->buckets.count == (size_t)1 << t->level) t->level--;
    size_t from_index = t->buckets.count - 1, to_index = from_index - ((size_t)1 << t->level);
    struct bucket *from = table_bucket(t, from_index), *to = table_bucket(t, to_index);
    chain_unsplit(to, 0);
    chain_unsplit(from, 1);
    size_t n = chain_count(from);
    struct hand stack[HAND_STACK], *hand = n <= HAND_STACK ? stack : mem_alloc(n * sizeof(*hand));
    chain_pick_up(t, from, hand);
    for (size_t i = 0; i < n; i++)
        bucket_append(t, to, hand[i]);
    if (hand != stack) mem_free(hand);
    segvec_pop(&t->buckets);
    if (t->deadlines) {
        uint32_t bound = deadlines_bound(t->deadlines, from_index);
        if (bound != UINT32_MAX) deadlines_lower(t->deadlines, to_index, bound);
        deadlines_set(t->deadlines, from_index, UINT32_MAX);
        deadlines_resize(t->deadlines, t->buckets.count);
    }
}

static void table_create_bucket(struct table *t) {
    segvec_push(&t->buckets);
    t->level = 0;
    if (t->deadlines) deadlines_resize(t->deadlines, t->buckets.count);
}

void table_reserve(struct table *t, size_t count) {
    if (t->count || count == 0) return;
    if (t->buckets.count == 0) table_create_bucket(t);
    while (capacity(t) < count && t->buckets.count < RESERVED_MAX)
        table_split(t);
}

/* A huge page for buckets can take the room of half the keys of a small cache. While it does not fit under
 * maxmemory, a table below CROWDED_BYTES gets longer chains instead. */
static bool defers_split(const struct table *t) {
    if (likely(!segvec_push_is_costly(&t->buckets))) return false;
    const struct slab_pool *pool = mem_account_current()->slabs;
    return pool && !slab_pool_has_room(pool, MEM_HUGE_PAGE) && t->count < t->buckets.count * CROWDED_LOAD &&
           segvec_bytes(&t->buckets) < CROWDED_BYTES;
}

struct table_pos table_insert(struct table *t, uint64_t hash, void *item) {
    must((uintptr_t)item >> ITEM_BITS == 0);
    if (unlikely(t->buckets.count == 0)) {
        table_create_bucket(t);
    } else if (t->count >= capacity(t) && !defers_split(t)) {
        table_split(t);
    }
    t->count++;
    size_t half = (size_t)1 << t->level;
    unsigned depth = t->level + ((hash & (half - 1)) + half < t->buckets.count);
    struct hand h = {table_tag(hash), with_split_bits(t->parity | table_check(hash), hash >> depth), item};
    return bucket_append(t, table_bucket(t, table_bucket_index(t, hash)), h);
}

/* --- removal --- */

/* Empties `pos`, fills the hole from the last bucket of the chain that begins at `first`, and frees that
 * bucket when nothing is left in it. */
static void chain_close_hole(struct table *t, struct bucket *first, struct table_pos pos) {
    struct bucket *before = NULL, *last = first;
    while (bucket_chained(last)) {
        before = last;
        last = bucket_next(last);
    }
    if (last != pos.bucket) {
        unsigned slot = (unsigned)__builtin_ctz(bucket_occupied(last));
        bucket_put(pos.bucket, pos.slot, bucket_get(last, slot));
        pos = (struct table_pos){last, slot};
    }
    pos.bucket->tags[pos.slot] = 0;
    if (before && bucket_occupied(last) == 0) {
        chain_free(t, before);
        before->tags[BUCKET_SLOTS - 1] = 0;
    }
}

static bool table_sparse(const struct table *t) {
    return t->count * 4 < capacity(t) && t->buckets.count > 1 && !t->pins;
}

bool table_trim(struct table *t, size_t budget) {
    for (; table_sparse(t); budget--) {
        if (budget == 0) return true;
        table_merge(t);
    }
    return false;
}

void table_remove(struct table *t, uint64_t hash, struct table_pos pos) {
    must_slow(bucket_occupied(pos.bucket) >> pos.slot & 1);
    struct bucket *first = table_bucket(t, table_bucket_index(t, hash));
    if (likely(first == pos.bucket && !bucket_chained(first)))
        pos.bucket->tags[pos.slot] = 0;
    else
        chain_close_hole(t, first, pos);
    t->count--;
    if (unlikely(table_sparse(t))) table_trim(t, CATCH_UP);
}

/* The buckets come in order, their items from all over memory. */
static void fetch_items(const struct table *t, size_t index) {
    if (index >= t->buckets.count) return;
    const struct bucket *b = table_bucket(t, index);
    for (unsigned used = bucket_occupied(b); used; used &= used - 1)
        prefetch(bucket_item(b, (unsigned)__builtin_ctz(used)));
}

bool table_drain(struct table *t, size_t *bucket_cursor, size_t budget, table_visit_fn take, void *arg) {
    for (; *bucket_cursor < t->buckets.count && budget; ++*bucket_cursor) {
        struct bucket *b = table_bucket(t, *bucket_cursor);
        size_t n = chain_count(b);
        fetch_items(t, *bucket_cursor + DRAIN_AHEAD);
        budget -= budget > n ? (n ? n : 1) : budget;
        if (n == 0) continue;
        for (struct bucket *c = b; c; c = bucket_next(c))
            for (unsigned used = bucket_occupied(c); used; used &= used - 1)
                take(arg, bucket_item(c, (unsigned)__builtin_ctz(used)));
        chain_free(t, b);
        memset(b, 0, sizeof(*b));
        t->count -= n;
    }
    return *bucket_cursor >= t->buckets.count;
}

/* --- prefetch --- */

const void *table_guess(const struct table *t, uint64_t hash) {
    struct table_pos pos;
    return table_guess_at(t, hash, &pos);
}

/* Close together, so that the core has several translations of pages under way at once. */
void table_prefetch_steps(const struct table_step *steps, const uint64_t *hashes, size_t count) {
    for (size_t i = 0; i < count; i++) {
        prefetch(steps[i].to);
        prefetch(steps[i].to + 64);
    }
    for (size_t i = 0; i < count; i++) {
        if (!steps[i].chained) continue;
        const struct bucket *b = (const struct bucket *)steps[i].to;
        unsigned hits = bucket_match(b, table_tag(hashes[i])) | bucket_match(b, BUCKET_CHAINED);
        if (hits == 0) continue;
        const char *to = bucket_item(b, (unsigned)__builtin_ctz(hits));
        prefetch(to);
        prefetch(to + 64);
    }
}

void table_prefetch_items(const struct table *t, const uint64_t *hashes, size_t count) {
    struct table_step steps[PREFETCH_GROUP];
    for (size_t done = 0, n; done < count; done += n) {
        n = count - done < PREFETCH_GROUP ? count - done : PREFETCH_GROUP;
        for (size_t i = 0; i < n; i++)
            steps[i] = table_first_step(t, hashes[done + i]);
        table_prefetch_steps(steps, hashes + done, n);
    }
}

/* --- cursors --- */

void table_each_in_bucket(const struct table *t, size_t index, table_visit_fn visit, void *arg) {
    for (const struct bucket *b = table_bucket(t, index); b; b = bucket_next(b))
        for (unsigned used = bucket_occupied(b); used; used &= used - 1)
            visit(arg, bucket_item(b, (unsigned)__builtin_ctz(used)));
}

void table_each(const struct table *t, table_visit_fn visit, void *arg) {
    for (size_t i = 0; i < t->buckets.count; i++)
        table_each_in_bucket(t, i, visit, arg);
}

#define SCAN_AHEAD           6 /* steps of the cursor */
#define SCAN_AHEAD_LEVEL_MIN 6

static uint64_t reverse_bits(uint64_t v) {
    v = __builtin_bswap64(v);
    v = (v >> 4 & 0x0f0f0f0f0f0f0f0fULL) | (v & 0x0f0f0f0f0f0f0f0fULL) << 4;
    v = (v >> 2 & 0x3333333333333333ULL) | (v & 0x3333333333333333ULL) << 2;
    return (v >> 1 & 0x5555555555555555ULL) | (v & 0x5555555555555555ULL) << 1;
}

/* The cursor counts with its highest bit first. A bucket's low bits stay the same when it is split or merged,
 * so counting them last means that both halves of a split lie together in the order: what was visited stays
 * visited. */
uint64_t table_scan(const struct table *t, uint64_t cursor, table_visit_fn visit, void *arg) {
    if (t->buckets.count == 0) return 0;
    uint64_t mask = ((uint64_t)1 << t->level) - 1;
    size_t index = cursor & mask;
    if (t->level >= SCAN_AHEAD_LEVEL_MIN) { /* this order jumps all over the table */
        size_t ahead = reverse_bits(reverse_bits(index) + ((uint64_t)SCAN_AHEAD << (64 - t->level)));
        prefetch(table_bucket(t, ahead));
        if (ahead + mask + 1 < t->buckets.count) prefetch(table_bucket(t, ahead + mask + 1));
    }
    table_each_in_bucket(t, index, visit, arg);
    if (index + mask + 1 < t->buckets.count) table_each_in_bucket(t, index + mask + 1, visit, arg);
    return reverse_bits(reverse_bits(cursor | ~mask) + 1);
}

/* A bucket is drawn, then one of RANDOM_BOUND places in it; an empty place draws again. Even the emptiest
 * table that may shrink needs some dozens of draws; one that may not (pinned) is searched from a random
 * bucket on after many. */
void *table_random(const struct table *t, struct rng *rng) {
    if (t->count == 0) return NULL;
    for (unsigned draws = 0;; draws++) {
        size_t index = rng_below(rng, t->buckets.count), n, pick;
        const struct bucket *b = table_bucket(t, index);
        n = chain_count(b);
        if (unlikely(draws >= RANDOM_DRAWS)) {
            for (; n == 0; n = chain_count(b))
                b = table_bucket(t, index = index + 1 < t->buckets.count ? index + 1 : 0);
            pick = rng_below(rng, n);
        } else {
            pick = rng_below(rng, n > RANDOM_BOUND ? n : RANDOM_BOUND);
            if (pick >= n) continue;
        }
        for (; b; b = bucket_next(b)) {
            unsigned used = bucket_occupied(b);
            size_t here = (size_t)__builtin_popcount(used);
            if (pick >= here) {
                pick -= here;
                continue;
            }
            while (pick--)
                used &= used - 1;
            return bucket_item(b, (unsigned)__builtin_ctz(used));
        }
    }
}

size_t table_bytes(const struct table *t) {
    return segvec_bytes(&t->buckets) + (size_t)t->overflow * 8;
}

/* --- walks --- */

/* Two lines of each: a small string lies in them whole. */
static void fetch_unwalked(const struct table *t, size_t index) {
    if (index + WALK_AHEAD < t->buckets.count) prefetch(table_bucket(t, index + WALK_AHEAD));
    if (index >= t->buckets.count) return;
    const struct bucket *b = table_bucket(t, index);
    if (bucket_next(b)) prefetch(bucket_next(b));
    for (unsigned used = bucket_occupied(b); used; used &= used - 1) {
        unsigned slot = (unsigned)__builtin_ctz(used);
        if ((b->bits[slot] & SLOT_MARK) == t->parity) continue;
        const char *item = bucket_item(b, slot);
        prefetch(item);
        prefetch(item + 64);
    }
}

void table_walk_begin(struct table *t) {
    t->parity ^= SLOT_MARK;
    t->pins++;
}

bool table_walk_step(struct table *t, size_t *cursor, table_visit_fn visit, void *arg) {
    if (*cursor >= t->buckets.count) return false;
    /* The first buckets have no predecessor that fetches them, and a slot's table has few others. */
    for (size_t i = 0; visit && *cursor == 0 && i < WALK_AHEAD; i++)
        fetch_unwalked(t, i);
    unsigned visits = 0;
    for (struct bucket *b = table_bucket(t, *cursor); b; b = bucket_next(b))
        for (unsigned used = bucket_occupied(b); used; used &= used - 1) {
            struct table_pos pos = {b, (unsigned)__builtin_ctz(used)};
            if (table_walked(t, pos)) continue;
            if (visit && visits++ == WALK_VISITS) return true;
            table_set_walked(t, pos);
            if (visit) visit(arg, table_item(pos));
        }
    if (visit) fetch_unwalked(t, *cursor + WALK_AHEAD);
    return ++*cursor < t->buckets.count;
}

void table_walk_end(struct table *t) {
    must(t->pins > 0);
    t->pins--;
}
