/* A set of slots is a bitmap of 2 KB. Iteration skips empty words. */
#include "common/slots/slot_set.h"
#include "common/slots/slot_map.h"

unsigned slot_set_next(const struct slot_set *set, unsigned from) {
    for (; from < SLOTS_COUNT; from = (from / 64 + 1) * 64) {
        uint64_t rest = set->bits[from / 64] >> from % 64;
        if (rest) return from + (unsigned)__builtin_ctzll(rest);
    }
    return SLOTS_COUNT;
}

unsigned slot_set_count(const struct slot_set *set) {
    unsigned count = 0;
    for (unsigned i = 0; i < SLOTS_COUNT / 64; i++)
        count += (unsigned)__builtin_popcountll(set->bits[i]);
    return count;
}

bool slot_set_parse(struct slot_set *set, struct slice text) {
    *set = (struct slot_set){0};
    for (unsigned first, last; text.len;) {
        if (!slots_next_range(&text, &first, &last)) return false;
        for (unsigned slot = first; slot <= last; slot++)
            slot_set_add(set, slot);
    }
    return true;
}

void slot_set_print(const struct slot_set *set, char separator, struct buf *out) {
    size_t start = out->len;
    SLOT_SET_FOR(slot, set) {
        unsigned first = slot;
        while (slot + 1 < SLOTS_COUNT && slot_set_has(set, slot + 1))
            slot++;
        if (out->len > start) buf_append_char(out, separator);
        buf_printf(out, first == slot ? "%u" : "%u-%u", first, slot);
    }
}
