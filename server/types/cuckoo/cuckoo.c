/* The operations of cuckoo filters (see cuckoo.h). Slots are chosen in the same order as in RedisBloom, and
 * without chance, so the same commands give the same bytes on a primary and a replica of either kind. */
#include "server/types/cuckoo/cuckoo.h"
#include "common/base/murmur.h"

/* A deletion compacts only if that scans no more than this. Larger filters reuse their free slots. */
#define AUTO_COMPACT_BYTES_MAX ((uint64_t)256 << 10)
#define AUTO_COMPACT_SHARE     0.10 /* of the items were deleted */
#define FREE                   0

/* A fingerprint, and a hash that gives one of its buckets in each sub-filter. */
struct tag {
    uint64_t hash;
    uint8_t fingerprint;
};

struct filter {
    const struct sketch *sketch;
    uint8_t *slots;
    uint64_t mask;
    unsigned index, bucket_size;
};

static struct tag tag_of(struct slice item) {
    uint64_t hash = murmur64(item, 0);
    return (struct tag){hash, (uint8_t)(hash % 255 + 1)};
}

static uint64_t other_hash(struct tag t) {
    return t.hash ^ (uint64_t)t.fingerprint * MURMUR32_FACTOR;
}

static unsigned growth_bits(const struct cuckoo *c, unsigned index) {
    return index ? index * (unsigned)__builtin_ctz(c->expansion) : 0;
}

uint64_t cuckoo_filter_bytes(const struct cuckoo *c, unsigned index) {
    if (index && c->expansion == 0) return 0;
    unsigned bits = growth_bits(c, index);
    if (bits >= 64 || c->buckets > (SKETCH_ARRAY_BYTES_MAX >> bits) / c->bucket_size) return 0;
    return (c->buckets << bits) * c->bucket_size;
}

static struct filter filter_at(const struct sketch *s, unsigned index) {
    const struct cuckoo *c = sketch_head(s);
    return (struct filter){s, sketch_arrays(s)[index].bytes, (c->buckets << growth_bits(c, index)) - 1, index,
                           c->bucket_size};
}

static uint8_t *bucket_of(const struct filter *f, uint64_t hash) {
    return f->slots + (hash & f->mask) * f->bucket_size;
}

/* Returns what the slot held. */
static uint8_t exchange(const struct filter *f, uint8_t *slot, uint8_t value) {
    uint8_t old = *slot;
    sketch_will_change(f->sketch, f->index, (size_t)(slot - f->slots), 1);
    *slot = value;
    return old;
}

static bool replace_in_bucket(const struct filter *f, uint64_t hash, uint8_t old, uint8_t value) {
    uint8_t *bucket = bucket_of(f, hash);
    for (unsigned i = 0; i < f->bucket_size; i++) {
        if (bucket[i] != old) continue;
        exchange(f, &bucket[i], value);
        return true;
    }
    return false;
}

/* Replaces the first `old` in the tag's two buckets of one sub-filter. */
static bool replace(const struct sketch *s, unsigned index, struct tag t, uint8_t old, uint8_t value) {
    struct filter f = filter_at(s, index);
    return replace_in_bucket(&f, t.hash, old, value) || replace_in_bucket(&f, other_hash(t), old, value);
}

static bool replace_newest(const struct sketch *s, struct tag t, uint8_t old, uint8_t value) {
    for (unsigned i = s->array_count; i-- > 0;)
        if (replace(s, i, t, old, value)) return true;
    return false;
}

uint64_t cuckoo_count(const struct sketch *s, struct slice item, uint64_t enough) {
    struct tag t = tag_of(item);
    uint64_t count = 0;
    for (unsigned index = 0; index < s->array_count && count < enough; index++) {
        struct filter f = filter_at(s, index);
        const uint8_t *one = bucket_of(&f, t.hash), *other = bucket_of(&f, other_hash(t));
        for (unsigned i = 0; i < f.bucket_size; i++)
            count += (one[i] == t.fingerprint) + (other[i] == t.fingerprint);
    }
    return count;
}

/* Makes room in the newest sub-filter by a chain of moves, each to a fingerprint's other bucket. A chain that
 * finds no free slot is undone from its end. */
static bool displace(const struct sketch *s, struct tag t) {
    struct filter f = filter_at(s, s->array_count - 1);
    unsigned moves = ((const struct cuckoo *)sketch_head(s))->iterations;
    for (unsigned i = 0; i < moves; i++) {
        t.fingerprint = exchange(&f, bucket_of(&f, t.hash) + i % f.bucket_size, t.fingerprint);
        t.hash = other_hash(t);
        if (replace_in_bucket(&f, t.hash, FREE, t.fingerprint)) return true;
    }
    while (moves-- > 0) {
        t.hash = other_hash(t);
        t.fingerprint = exchange(&f, bucket_of(&f, t.hash) + moves % f.bucket_size, t.fingerprint);
    }
    return false;
}

enum cuckoo_result cuckoo_add(struct entry *e, struct slice item, struct sketch_budget budget) {
    struct tag t = tag_of(item);
    struct cuckoo *c = sketch_head(sketch_of(e));
    while (!replace_newest(sketch_of(e), t, FREE, t.fingerprint) && !displace(sketch_of(e), t)) {
        if (c->expansion == 0) return CUCKOO_FULL;
        uint64_t bytes = cuckoo_filter_bytes(c, sketch_of(e)->array_count);
        if (bytes == 0 || !sketch_may_allocate(budget, bytes) || !sketch_add_array(e, bytes))
            return CUCKOO_CANNOT_GROW;
        c = sketch_head(sketch_of(e));
        c->filter_count++;
    }
    c->items++;
    return CUCKOO_ADDED;
}

/* Returns whether the sub-filter is empty afterwards. An older one has no more buckets, so the number of a
 * bucket serves as the hash. */
static bool move_to_older(const struct sketch *s, unsigned index) {
    struct filter f = filter_at(s, index);
    bool emptied = true;
    for (size_t at = 0, len = sketch_arrays(s)[index].len; at < len; at++) {
        if (f.slots[at] == FREE) continue;
        struct tag t = {at / f.bucket_size, f.slots[at]};
        unsigned older = 0;
        while (older < index && !replace(s, older, t, FREE, t.fingerprint))
            older++;
        if (older < index)
            exchange(&f, &f.slots[at], FREE);
        else
            emptied = false;
    }
    return emptied;
}

void cuckoo_compact(struct entry *e, bool thorough) {
    for (unsigned index = sketch_of(e)->array_count - 1; index > 0; index--) {
        bool emptied = move_to_older(sketch_of(e), index);
        if (emptied && index + 1 == sketch_of(e)->array_count) sketch_drop_last_array(e);
        if (!emptied && !thorough) break;
    }
    struct cuckoo *c = sketch_head(sketch_of(e));
    c->filter_count = sketch_of(e)->array_count;
    c->deletions = 0;
}

bool cuckoo_delete(struct entry *e, struct slice item) {
    const struct sketch *s = sketch_of(e);
    struct cuckoo *c = sketch_head(s);
    struct tag t = tag_of(item);
    if (!replace_newest(s, t, t.fingerprint, FREE)) return false;
    c->items--;
    c->deletions++;
    if (s->array_count > 1 && (double)c->deletions > (double)c->items * AUTO_COMPACT_SHARE &&
        sketch_array_bytes(s, s->array_count) - sketch_arrays(s)[0].len <= AUTO_COMPACT_BYTES_MAX)
        cuckoo_compact(e, false);
    return true;
}
