/* Where Valkey's Bloom filters differ from RedisBloom's. Each array is Valkey's bitmap:
 *
 *      version (1) │ bytes of the bits (8) │ hashes (4) │ two SipHash keys (32) │ bits
 *      └──────────────── the prefix ──────────────────┘
 *
 * The prefix repeats the head, so it is zeros in memory, and is filled in for RDB. */
#ifndef TORC_TYPES_BLOOM_VALKEY_H
#define TORC_TYPES_BLOOM_VALKEY_H

#include "common/base/slice.h"
#include <stdint.h>

#define BLOOM_VALKEY_SEED_AT    13
#define BLOOM_VALKEY_SEED_BYTES 32
#define BLOOM_VALKEY_BITS_AT    (BLOOM_VALKEY_SEED_AT + BLOOM_VALKEY_SEED_BYTES)

/* The hash of an item under the first or second key of a bitmap. */
uint64_t bloom_valkey_hash(const void *bitmap, size_t key, struct slice item);

#endif
