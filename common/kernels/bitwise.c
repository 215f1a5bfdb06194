/* Kernels that count and combine bits. */
#include "common/kernels/kernels_int.h"
#include "common/kernels/vector.h"

/* --- counting --- */

ALWAYS_INLINE uint64_t count_words(const uint8_t *at, size_t len) {
    uint64_t count = 0;
#pragma GCC unroll 4
    for (; len >= 8; at += 8, len -= 8)
        count += (uint64_t)__builtin_popcountll(load_word(at));
    for (; len; at++, len--)
        count += (uint64_t)__builtin_popcount(*at);
    return count;
}

static uint64_t count_bits_plain(const void *bytes, size_t len) {
    return count_words(bytes, len);
}

#if defined(__x86_64__)

#define COUNT_VECTORS_FROM_BYTES 512

__attribute__((target("popcnt"))) static uint64_t count_bits_popcnt(const void *bytes, size_t len) {
    return count_words(bytes, len);
}

/* The bits of each quarter, from a table for half a byte. */
VECTOR_INLINE __m256i count_quarters(vector v) {
    const __m256i table =
        _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4));
    __m256i low = _mm256_shuffle_epi8(table, (__m256i)(v & 15));
    __m256i high = _mm256_shuffle_epi8(table, (__m256i)(v >> 4));
    return _mm256_sad_epu8(_mm256_add_epi8(low, high), _mm256_setzero_si256());
}

/* A full adder for each bit: adds `a` and `b` to *sum, and returns the carries. */
VECTOR_INLINE vector add_bits(vector *sum, vector a, vector b) {
    vector odd = a ^ b, carries = (a & b) | (*sum & odd);
    *sum ^= odd;
    return carries;
}

VECTOR_INLINE vector add_four_vectors(vector *ones, vector *twos, const uint8_t *at) {
    vector a = add_bits(ones, vector_load(at), vector_load(at + 32));
    vector b = add_bits(ones, vector_load(at + 64), vector_load(at + 96));
    return add_bits(twos, a, b);
}

/* Harley and Seal's method: a tree of adders reduces eight vectors to one, and only that one is counted. */
VECTOR_CODE static uint64_t count_bits_vector(const void *bytes, size_t len) {
    if (len < COUNT_VECTORS_FROM_BYTES) return count_bits_popcnt(bytes, len);
    size_t head = vector_misalignment(bytes);
    const uint8_t *at = (const uint8_t *)bytes + head;
    vector ones = {0}, twos = {0}, fours = {0};
    __m256i eights = {0};
    for (len -= head; len >= 256; at += 256, len -= 256) {
        vector a = add_four_vectors(&ones, &twos, at);
        vector b = add_four_vectors(&ones, &twos, at + 128);
        eights += count_quarters(add_bits(&fours, a, b));
    }
    __m256i sum =
        (eights << 3) + (count_quarters(fours) << 2) + (count_quarters(twos) << 1) + count_quarters(ones);
    return (uint64_t)(sum[0] + sum[1] + sum[2] + sum[3]) + count_bits_popcnt(bytes, head) +
           count_bits_popcnt(at, len);
}

__attribute__((target("avx512f,avx512vpopcntdq"))) static uint64_t count_bits_avx512(const void *bytes,
                                                                                     size_t len) {
    if (len < COUNT_VECTORS_FROM_BYTES) return count_bits_popcnt(bytes, len);
    const uint8_t *at = bytes;
    __m512i sum = {0};
#pragma GCC unroll 4
    for (; len >= 64; at += 64, len -= 64)
        sum += _mm512_popcnt_epi64(_mm512_loadu_si512(at));
    return (uint64_t)_mm512_reduce_add_epi64(sum) + count_bits_popcnt(at, len);
}

#elif defined(__aarch64__)

static uint64_t count_bits_vector(const void *bytes, size_t len) {
    const uint8_t *at = bytes;
    uint64_t count = 0;
    for (; len >= 256; at += 256, len -= 256) {
        uint8x16_t even = {0}, odd = {0}; /* a lane reaches at most 128 */
#pragma GCC unroll 8
        for (size_t i = 0; i < 256; i += 32) {
            even += vcntq_u8(vld1q_u8(at + i));
            odd += vcntq_u8(vld1q_u8(at + i + 16));
        }
        count += vaddlvq_u8(even + odd);
    }
    return count + count_words(at, len);
}

#endif

/* --- combining --- */

/* For bytes, words and vectors. */
#define APPLY(op, a, b)                                                                                      \
    ((op) == KERNEL_AND       ? (a) & (b)                                                                    \
     : (op) == KERNEL_OR      ? (a) | (b)                                                                    \
     : (op) == KERNEL_XOR     ? (a) ^ (b)                                                                    \
     : (op) == KERNEL_AND_NOT ? (a) & ~(b)                                                                   \
                              : ~(a))

/* Gives each operator its own loop. */
#define WITH_CONSTANT_OP(loop, op, ...)                                                                      \
    switch (op) {                                                                                            \
    case KERNEL_AND: loop(KERNEL_AND, __VA_ARGS__); break;                                                   \
    case KERNEL_OR: loop(KERNEL_OR, __VA_ARGS__); break;                                                     \
    case KERNEL_XOR: loop(KERNEL_XOR, __VA_ARGS__); break;                                                   \
    case KERNEL_AND_NOT: loop(KERNEL_AND_NOT, __VA_ARGS__); break;                                           \
    case KERNEL_NOT: loop(KERNEL_NOT, __VA_ARGS__); break;                                                   \
    }

ALWAYS_INLINE void combine_words(enum kernel_op op, uint8_t *out, const uint8_t *a, const uint8_t *b,
                                 size_t len) {
    size_t i = 0;
    for (; len - i >= 8; i += 8) {
        uint64_t word = APPLY(op, load_word(a + i), load_word(b + i));
        memcpy(out + i, &word, sizeof(word));
    }
    for (; i < len; i++)
        out[i] = (uint8_t)APPLY(op, a[i], b[i]);
}

static void combine_plain(enum kernel_op op, void *out, const void *a, const void *b,
                          size_t len){WITH_CONSTANT_OP(combine_words, op, out, a, b, len)}

#ifdef VECTOR_BYTES

/* The loop's stores are aligned. The two ends overlap them, so they are computed before `out` changes. */
VECTOR_INLINE
    void combine_vectors(enum kernel_op op, uint8_t *out, const uint8_t *a, const uint8_t *b, size_t len) {
    size_t last = len - VECTOR_BYTES;
    vector head = APPLY(op, vector_load(a), vector_load(b));
    vector tail = APPLY(op, vector_load(a + last), vector_load(b + last));
#pragma GCC unroll 4
    for (size_t i = vector_misalignment(out); i < last; i += VECTOR_BYTES)
        vector_store(out + i, APPLY(op, vector_load(a + i), vector_load(b + i)));
    vector_store(out, head);
    vector_store(out + last, tail);
}

VECTOR_CODE static void combine_vector(enum kernel_op op, void *out, const void *a, const void *b,
                                       size_t len) {
    if (len < VECTOR_BYTES) {
        combine_plain(op, out, a, b, len);
        return;
    }
    WITH_CONSTANT_OP(combine_vectors, op, out, a, b, len)
}

#endif

void kernels_choose_bitwise(struct kernels *table, unsigned features) {
    table->count_bits = count_bits_plain;
    table->combine = combine_plain;
#if defined(__x86_64__)
    if (features & CPU_POPCOUNT) table->count_bits = count_bits_popcnt;
#endif
#ifdef VECTOR_BYTES
    if (features & CPU_VECTORS) {
        table->count_bits = count_bits_vector;
        table->combine = combine_vector;
    }
#endif
#if defined(__x86_64__)
    if (features & CPU_VECTOR_POPCOUNT) table->count_bits = count_bits_avx512;
#endif
}
