/* An additive digest of a set of slots. Servers report it for the slots whose keys they show. If the digests
 * of several servers add up to that of all slots, each slot is shown by exactly one of them. */
#ifndef TORC_SLOT_DIGEST_H
#define TORC_SLOT_DIGEST_H

#include "common/slots/slots.h"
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

/* The salted digests of a partition of all slots have the same sum only if they have the same salt. */
static inline uint64_t slot_digest_salted(uint64_t digest, bool has_slot_0, uint64_t salt) {
    return digest + salt * (digest - (has_slot_0 ? slot_digest_below(SLOTS_COUNT) : 0));
}

#endif
