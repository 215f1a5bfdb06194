/* A set of slots, and its text form "0-5460,9000". A zero-initialised set is empty. */
#ifndef TORC_SLOT_SET_H
#define TORC_SLOT_SET_H

#include "common/base/buf.h"
#include "common/slots/slots.h"

struct slot_set {
    uint64_t bits[SLOTS_COUNT / 64];
};

static inline void slot_set_add(struct slot_set *set, unsigned slot) {
    set->bits[slot / 64] |= 1ull << slot % 64;
}
static inline void slot_set_remove(struct slot_set *set, unsigned slot) {
    set->bits[slot / 64] &= ~(1ull << slot % 64);
}
static inline bool slot_set_has(const struct slot_set *set, unsigned slot) {
    return set->bits[slot / 64] >> slot % 64 & 1;
}

/* The first slot of the set at or after `from`, or SLOTS_COUNT if there is none. */
unsigned slot_set_next(const struct slot_set *set, unsigned from);
#define SLOT_SET_FOR(slot, set)                                                                              \
    for (unsigned slot = slot_set_next(set, 0); slot < SLOTS_COUNT; slot = slot_set_next(set, slot + 1))

unsigned slot_set_count(const struct slot_set *set);
/* Replaces the set's contents. Returns false if the text is not a list of slots. "" is the empty set. */
bool slot_set_parse(struct slot_set *set, struct slice text);
/* Appends the ranges in ascending order, with `separator` between them. */
void slot_set_print(const struct slot_set *set, char separator, struct buf *out);

#endif
