/* Digests of values. They depend on the data alone, not on its encoding or compression.
 *
 * struct value_digest is the fast one, by which servers and torc-ctl compare data. Servers of different
 * releases compare it, so what a type adds to it never changes. The other one is Redis's DEBUG DIGEST. */
#ifndef TORC_VALUE_VALUE_DIGEST_H
#define TORC_VALUE_VALUE_DIGEST_H

#include "common/base/hash.h"
#include "server/value/value.h"

/* The owner sets the first three members, and zeroes the rest. */
struct value_digest {
    uint64_t seed;
    bool across_products;  /* leaves out bookkeeping that Redis, Valkey and Torc keep differently */
    bool after_own_writes; /* leaves out what differs once each of them has run the same writes */
    uint64_t chain;        /* of what has an order */
    uint64_t sum;          /* of what has none */
    char *run;             /* owned: the state of a run of bytes that comes in several pieces */
};

/* Adds all pieces of the value. */
void value_digest_add(struct value_digest *d, const struct entry *e);
/* Ends the digest, and returns that of the whole key. */
uint64_t value_digest_end(struct value_digest *d, int db_index, struct slice name, enum value_type type,
                          int64_t deadline_ms);
/* Ends a digest that is not wanted. */
void value_digest_drop(struct value_digest *d);

/* --- for the types --- */

static inline uint64_t digest_bytes(const struct value_digest *d, struct slice bytes) {
    return XXH3_64bits_withSeed(bytes.ptr, bytes.len, d->seed);
}
#define DIGEST_NUMBERS(d, ...)                                                                               \
    XXH3_64bits_withSeed((const uint64_t[]){__VA_ARGS__}, sizeof((const uint64_t[]){__VA_ARGS__}), (d)->seed)
static inline void digest_in_order(struct value_digest *d, struct slice element) {
    d->chain = DIGEST_NUMBERS(d, d->chain, digest_bytes(d, element));
}
/* The next piece of a value that is one run of bytes. After the last one, `chain` is the digest of all. */
void digest_run(struct value_digest *d, struct slice bytes, bool last);

/* --- Redis's DEBUG DIGEST --- */

#define DIGEST_BYTES 20

/* digest ^= SHA1(bytes): the order of calls does not matter. */
void redis_digest_blend(unsigned char *digest, const void *bytes, size_t len);
/* The same, and then digest = SHA1(digest): the order matters. */
void redis_digest_chain(unsigned char *digest, const void *bytes, size_t len);
void redis_digest_chain_u32(unsigned char *digest, uint32_t number);
/* Adds the value's type, its data, and whether it has a deadline. */
void redis_digest_add_value(unsigned char *digest, const struct entry *e);

#endif
