/* MurmurHash2 and MurmurHash64A, by Austin Appleby, who placed them in the public domain. Stored formats and
 * the placement of keys in pools depend on them. They do not resist chosen input; tables use hash.h. */
#ifndef TORC_BASE_MURMUR_H
#define TORC_BASE_MURMUR_H

#include "common/base/slice.h"
#include <endian.h>
#include <stdint.h>

#define MURMUR32_FACTOR 0x5bd1e995u
#define MURMUR64_FACTOR 0xc6a4a7935bd1e995u

/* Up to seven bytes as a little-endian number. */
static inline uint64_t murmur_tail(struct slice s) {
    uint64_t rest = 0;
    while (s.len-- > 0)
        rest = rest << 8 | (uint8_t)s.ptr[s.len];
    return rest;
}

static inline uint32_t murmur32(struct slice s, uint32_t seed) {
    uint32_t hash = seed ^ (uint32_t)s.len, word;
    for (; s.len >= 4; s.ptr += 4, s.len -= 4) {
        memcpy(&word, s.ptr, sizeof(word));
        word = le32toh(word) * MURMUR32_FACTOR;
        hash = hash * MURMUR32_FACTOR ^ (word ^ word >> 24) * MURMUR32_FACTOR;
    }
    if (s.len) hash = (hash ^ (uint32_t)murmur_tail(s)) * MURMUR32_FACTOR;
    hash = (hash ^ hash >> 13) * MURMUR32_FACTOR;
    return hash ^ hash >> 15;
}

static inline uint64_t murmur64(struct slice s, uint64_t seed) {
    uint64_t hash = seed ^ (s.len * MURMUR64_FACTOR), word;
    for (; s.len >= 8; s.ptr += 8, s.len -= 8) {
        memcpy(&word, s.ptr, sizeof(word));
        word = le64toh(word) * MURMUR64_FACTOR;
        hash = (hash ^ (word ^ word >> 47) * MURMUR64_FACTOR) * MURMUR64_FACTOR;
    }
    if (s.len) hash = (hash ^ murmur_tail(s)) * MURMUR64_FACTOR;
    hash = (hash ^ hash >> 47) * MURMUR64_FACTOR;
    return hash ^ hash >> 47;
}

#endif
