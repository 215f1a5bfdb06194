/* A scalable Bloom filter: a chain of sub-filters, each one array of a sketch (server/value/sketch.h). Items
 * go to the last one. When that has its capacity, a larger one with a lower error rate is added.
 *
 * The head is RedisBloom's first chunk of BF.SCANDUMP. A filter from Valkey has other hashes, so it stays in
 * Valkey's form for good: see bloom_valkey.h. */
#ifndef TORC_TYPES_BLOOM_H
#define TORC_TYPES_BLOOM_H

#include "server/value/sketch_format.h"

enum bloom_option {
    BLOOM_UNROUNDED = 1 << 0, /* otherwise sizes are powers of two, as in RedisBloom before 2.2 */
    BLOOM_HASH_64 = 1 << 2,
    BLOOM_NOT_SCALING = 1 << 3,
    BLOOM_VALKEY = 1 << 16,
    BLOOM_VALKEY_RANDOM_SEED = 1 << 17, /* only kept for Valkey */
};

struct __attribute__((packed)) bloom_filter {
    uint64_t bytes, bits, items;
    double error;
    union {
        double bits_per_item;
        double tightening; /* with BLOOM_VALKEY: the factor of the next sub-filter's error */
    };
    uint32_t hashes;
    uint64_t capacity;
    uint8_t bits_log2; /* if not 0, only so many bits of a hash count */
};

struct __attribute__((packed)) bloom {
    uint64_t items;
    uint32_t filter_count, options, expansion;
    struct bloom_filter filters[];
};
static_assert(sizeof(struct bloom) == 20 && sizeof(struct bloom_filter) == 53, "a stored format");

#define BLOOM_TIGHTENING 0.5

enum bloom_result { BLOOM_PRESENT, BLOOM_ADDED, BLOOM_FULL, BLOOM_CANNOT_GROW };

extern const struct sketch_format bloom_format;

/* Completes a sub-filter that has its capacity, error and (for Valkey) tightening. False: it is too large. */
bool bloom_size_filter(struct bloom_filter *f, uint32_t options);
/* Replaces a sub-filter by the one that follows it. False: that is too large. */
bool bloom_next_filter(const struct bloom *b, struct bloom_filter *f);
bool bloom_is_valid(struct slice head);
bool bloom_contains(const struct sketch *s, struct slice item);
enum bloom_result bloom_add(struct entry *e, struct slice item, struct sketch_budget budget);

#endif
