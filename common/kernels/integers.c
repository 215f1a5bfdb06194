/* The kernel for the intersection and the difference of sorted integers.
 *
 * The plain version merges the two sequences. The vector version moves through the set in blocks, and
 * compares a value with a whole block at once, so it has one unpredictable branch per block instead of one
 * per integer. */
#include "common/kernels/kernels_int.h"
#include "common/kernels/vector.h"

ALWAYS_INLINE int64_t integer_at(const uint8_t *bytes, unsigned width, size_t index) {
    int16_t v16;
    int32_t v32;
    switch (width) {
    case 2: memcpy(&v16, bytes + 2 * index, 2); return v16;
    case 4: memcpy(&v32, bytes + 4 * index, 4); return v32;
    default: return (int64_t)load_word(bytes + 8 * index);
    }
}

static size_t sift_integers_plain(int64_t *values, size_t count, struct sorted_integers set, bool present) {
    size_t kept = 0, at = 0;
    for (size_t i = 0; i < count; i++) {
        int64_t value = values[i];
        while (at < set.count && integer_at(set.bytes, set.width, at) < value)
            at++;
        bool found = at < set.count && integer_at(set.bytes, set.width, at) == value;
        values[kept] = value;
        kept += found == present;
    }
    return kept;
}

#ifdef VECTOR_BYTES

#define BLOCK_INTEGERS 16

VECTOR_INLINE bool block_has(const uint8_t *block, unsigned width, int64_t value) {
    vector equal = {0};
#pragma GCC unroll 8
    for (size_t i = 0; i < BLOCK_INTEGERS * width; i += VECTOR_BYTES) {
        vector v = vector_load(block + i);
        switch (width) {
        case 2: equal |= (vector)((VECTOR_OF(int16_t))v == (int16_t)value); break;
        case 4: equal |= (vector)((VECTOR_OF(int32_t))v == (int32_t)value); break;
        default: equal |= (vector)((VECTOR_OF(int64_t))v == value); break;
        }
    }
    bool fits = width == 2 ? value == (int16_t)value : width == 8 || value == (int32_t)value;
    return fits && vector_mask(equal) != 0;
}

VECTOR_INLINE size_t sift_blocks(int64_t *values, size_t count, struct sorted_integers set, unsigned width,
                                 bool present) {
    const uint8_t *bytes = set.bytes;
    size_t kept = 0, at = 0, last = set.count - BLOCK_INTEGERS; /* the last block overlaps the one before */
    for (size_t i = 0; i < count; i++) {
        int64_t value = values[i];
        while (integer_at(bytes, width, at + BLOCK_INTEGERS - 1) < value && at < last)
            at = at + BLOCK_INTEGERS < last ? at + BLOCK_INTEGERS : last;
        values[kept] = value;
        kept += block_has(bytes + at * width, width, value) == present;
    }
    return kept;
}

VECTOR_CODE static size_t sift_integers_vector(int64_t *values, size_t count, struct sorted_integers set,
                                               bool present) {
    if (set.count < BLOCK_INTEGERS) return sift_integers_plain(values, count, set, present);
    switch (set.width) {
    case 2: return sift_blocks(values, count, set, 2, present);
    case 4: return sift_blocks(values, count, set, 4, present);
    default: return sift_blocks(values, count, set, 8, present);
    }
}

#endif

void kernels_choose_integers(struct kernels *table, unsigned features) {
    table->sift_integers = sift_integers_plain;
#ifdef VECTOR_BYTES
    if (features & CPU_VECTORS) table->sift_integers = sift_integers_vector;
#endif
}
