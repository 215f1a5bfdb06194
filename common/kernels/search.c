/* Kernels that search in bytes. */
#include "common/kernels/kernels_int.h"
#include "common/kernels/vector.h"

static size_t span_plain(const void *bytes, size_t len, uint8_t byte) {
    const uint8_t *base = bytes;
    size_t at = 0;
    while (len - at >= 8 && load_word(base + at) == byte * UINT64_C(0x0101010101010101))
        at += 8;
    while (at < len && base[at] == byte)
        at++;
    return at;
}

/* Whether the bytes between the first and the last one are equal. */
static inline bool middle_equals(const uint8_t *at, const uint8_t *needle, size_t len) {
    return len <= 2 || memcmp(at + 1, needle + 1, len - 2) == 0;
}

static const void *find_plain(const void *bytes, size_t len, const void *needle_bytes, size_t needle_len) {
    const uint8_t *base = bytes, *needle = needle_bytes;
    for (size_t at = 0; at + needle_len <= len; at++)
        if (base[at] == needle[0] && base[at + needle_len - 1] == needle[needle_len - 1] &&
            middle_equals(base + at, needle, needle_len))
            return base + at;
    return NULL;
}

#ifdef VECTOR_BYTES

VECTOR_CODE static size_t span_vector(const void *bytes, size_t len, uint8_t byte) {
    if (len < VECTOR_BYTES) return span_plain(bytes, len, byte);
    const uint8_t *base = bytes;
    uint64_t others = vector_mask((vector)(vector_load(base) != byte));
    if (others) return vector_first_lane(others);

    size_t at = vector_misalignment(base);
    for (; len - at >= 4 * VECTOR_BYTES; at += 4 * VECTOR_BYTES) {
        vector differences = {0};
#pragma GCC unroll 4
        for (size_t i = 0; i < 4; i++)
            differences |= vector_load(base + at + i * VECTOR_BYTES) ^ byte;
        if (vector_any(differences)) break;
    }
    return at + span_plain(base + at, len - at, byte);
}

/* Compares three of the needle's bytes at many positions at once, and the rest only where those fit. Two are
 * the last ones, because names in one collection tend to begin alike. */
VECTOR_CODE static const void *find_vector(const void *bytes, size_t len, const void *needle_bytes,
                                           size_t needle_len) {
    if (len + 1 < needle_len + VECTOR_BYTES) return find_plain(bytes, len, needle_bytes, needle_len);
    const uint8_t *at = bytes, *needle = needle_bytes, *last = at + (len + 1 - needle_len - VECTOR_BYTES);
    size_t end = needle_len - 1, near_end = end - (end > 0);
    const uint8_t head = needle[0], tail = needle[end], near_tail = needle[near_end];
    for (;;) {
        uint64_t fits =
            vector_mask((vector)((vector_load(at) == head) & (vector_load(at + near_end) == near_tail) &
                                 (vector_load(at + end) == tail)));
        for (; __builtin_expect(fits != 0, 0); fits &= fits - 1) {
            const uint8_t *candidate = at + vector_first_lane(fits);
            if (middle_equals(candidate, needle, needle_len)) return candidate;
        }
        at += VECTOR_BYTES;
        if (__builtin_expect(at > last, 0)) {
            if (at == last + VECTOR_BYTES) return NULL;
            at = last; /* overlaps positions that have failed */
        }
    }
}

#endif

void kernels_choose_search(struct kernels *table, unsigned features) {
    table->span = span_plain;
    table->find = find_plain;
#ifdef VECTOR_BYTES
    if (features & CPU_VECTORS) {
        table->span = span_vector;
        table->find = find_vector;
    }
#endif
}
