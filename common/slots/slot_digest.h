/* An additive digest of a set of slots. Servers report it for the slots whose keys they show. If the digests
 * of several servers add up to that of all slots, each slot is shown by exactly one of them. */
#ifndef TORC_SLOT_DIGEST_H
#define TORC_SLOT_DIGEST_H

#include <stdint.h>

/* The digest of the slots from 0 to `end` - 1, modulo 2^64. */
static inline uint64_t slot_digest_below(unsigned end) {
    uint64_t x = end * 0x9e3779b97f4a7c15u;
    x = (x ^ x >> 32) * 0xd6e8feb86659fd93u;
    return x ^ x >> 32;
}

static inline uint64_t slot_digest_of(unsigned slot) {
    return slot_digest_below(slot + 1) - slot_digest_below(slot);
}

#endif
