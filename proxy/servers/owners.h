/* Compares two replies to CLUSTER SLOTS to find the slots that changed owner. */
#ifndef TORC_PROXY_OWNERS_H
#define TORC_PROXY_OWNERS_H

#include "common/slots/slots.h"
#include <stdbool.h>

struct slot_set {
    uint64_t bits[SLOTS_COUNT / 64];
};

static inline void slot_set_add(struct slot_set *set, unsigned slot) {
    set->bits[slot / 64] |= UINT64_C(1) << slot % 64;
}
static inline bool slot_set_has(const struct slot_set *set, unsigned slot) {
    return set->bits[slot / 64] >> slot % 64 & 1;
}

/* Sets `out` to the slots whose primary differs between the replies. Returns false if there are none. */
bool owners_differ(struct slice before, struct slice now, struct slot_set *out);

#endif
