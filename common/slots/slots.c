/* Key → tag → CRC16 → slot.
 *
 *      user:{1000}:name      the tag is 1000
 *      {}user, {user         no tag (empty, not closed): the whole key counts
 *      a{{b}}                the tag is {b: from the first { to the first } behind it
 */
#include "common/slots/slots.h"
#include "common/base/crc.h"
#include "common/base/panic.h"
#include <string.h>

struct slice slots_tag(struct slice key) {
    if (key.len == 0) return key;
    const char *open = memchr(key.ptr, '{', key.len);
    if (open == NULL) return key;
    const char *tag = open + 1, *end = key.ptr + key.len;
    const char *close = memchr(tag, '}', (size_t)(end - tag));
    if (close == NULL || close == tag) return key;
    return (struct slice){tag, (size_t)(close - tag)};
}

static inline uint64_t braces_in(const char *eight_bytes) {
    const uint64_t ones = UINT64_MAX / 255;
    uint64_t word;
    memcpy(&word, eight_bytes, 8);
    word ^= ones * '{';
    return (word - ones) & ~word & ones << 7; /* not zero if a byte is zero */
}

/* False only if the key has no '{'. For keys of the usual lengths this is cheaper than calling memchr. */
static inline bool may_have_tag(struct slice key) {
    if (key.len < 8 || key.len > 32) return true;
    const char *last = key.ptr + key.len - 8;
    uint64_t braces = braces_in(key.ptr) | braces_in(last);
    if (key.len > 16) braces |= braces_in(key.ptr + 8) | braces_in(last - 8);
    return braces != 0;
}

uint16_t slots_of_key(struct slice key) {
    struct slice tag = may_have_tag(key) ? slots_tag(key) : key;
    return crc16(tag.ptr, tag.len) % SLOTS_COUNT;
}

/* The tag's letters are 'h' to 'o', which differ in three bits. `flips` has these bits for all letters. */
static unsigned slot_of_flips(uint32_t flips, char *tag) {
    for (int i = 0; i < SLOTS_TAG_CHARS; i++)
        tag[i] = (char)('h' + (flips >> 3 * i & 7));
    tag[SLOTS_TAG_CHARS] = '\0';
    return slots_of_key((struct slice){tag, SLOTS_TAG_CHARS});
}

/* A CRC is linear: flipping a bit of the tag always flips the same bits of the slot. Gaussian elimination
 * finds the flips that give the wanted slot. */
char *slots_tag_for(unsigned slot, char *out) {
    struct effect {
        uint32_t slot_bits, flips;
    } basis[3 * SLOTS_TAG_CHARS];
    unsigned base = slot_of_flips(0, out);
    struct effect rest = {slot ^ base, 0};
    for (int i = 0; i < 3 * SLOTS_TAG_CHARS; i++) {
        struct effect e = {slot_of_flips(1u << i, out) ^ base, 1u << i};
        for (int k = 0; k < i; k++) /* each earlier effect removes its lowest bit */
            if (e.slot_bits & basis[k].slot_bits & -basis[k].slot_bits)
                e = (struct effect){e.slot_bits ^ basis[k].slot_bits, e.flips ^ basis[k].flips};
        basis[i] = e;
        if (rest.slot_bits & e.slot_bits & -e.slot_bits)
            rest = (struct effect){rest.slot_bits ^ e.slot_bits, rest.flips ^ e.flips};
    }
    unsigned reached = slot_of_flips(rest.flips, out);
    must(reached == slot);
    return out;
}
