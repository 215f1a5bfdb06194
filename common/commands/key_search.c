/* See key_search.h. */
#include "common/commands/key_search.h"
#include "common/base/hex.h"
#include "common/base/num.h"
#include "common/slots/slots.h"
#include <stdio.h>

#define SLOT_BITS        14
#define FINGERPRINT_BITS 12
#define POSITION_BITS    26
static_assert(SLOT_CURSOR_FLAG >> (SLOT_BITS + FINGERPRINT_BITS + POSITION_BITS) == 1, "the fields fit");

struct slice slot_cursor_print(uint64_t cursor, char room[SLOT_CURSOR_CHARS_MAX]) {
    char tag[SLOTS_TAG_CHARS + 1];
    unsigned slot = cursor % SLOTS_COUNT, fingerprint = cursor >> SLOT_BITS & ((1 << FINGERPRINT_BITS) - 1);
    snprintf(room, SLOT_CURSOR_CHARS_MAX, "%03x-{%s}-%llu", fingerprint, slots_tag_for(slot, tag),
             (unsigned long long)(cursor % SLOT_CURSOR_FLAG >> (SLOT_BITS + FINGERPRINT_BITS)));
    return slice_of(room);
}

bool slot_cursor_parse(struct slice text, uint64_t *cursor) {
    uint64_t position, fingerprint = 0;
    *cursor = 0;
    if (slice_eq(text, SLICE("0"))) return true;
    const char *dash = text.len > FINGERPRINT_BITS / 4 ? memrchr(text.ptr, '-', text.len) : NULL;
    if (dash == NULL || !num_parse_uint64(dash + 1, (size_t)(text.ptr + text.len - dash - 1), &position) ||
        position >> POSITION_BITS)
        return false;
    if (position && !hex_parse_lower((struct slice){text.ptr, FINGERPRINT_BITS / 4}, &fingerprint))
        return false;
    *cursor =
        SLOT_CURSOR_FLAG | (position << FINGERPRINT_BITS | fingerprint) << SLOT_BITS | slots_of_key(text);
    return true;
}
