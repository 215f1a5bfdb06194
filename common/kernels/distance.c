/* The kernels for distances between vectors.
 *
 * Shards and replicas must agree on a distance to the last bit, so all versions add floats in one order and
 * none uses fused multiply-add. There are 128 bytes of partial sums, and whole blocks of that many components
 * go to them in turn. The upper half of the sums is then added to the lower half until one is left. The
 * remaining components follow one by one. */
#include "common/kernels/floats.h"
#include "common/kernels/kernels_int.h"
#include "common/kernels/vector.h"

#define SUMS_BYTES  128
#define FLOAT_SUMS  (SUMS_BYTES / sizeof(float))
#define DOUBLE_SUMS (SUMS_BYTES / sizeof(double))

/* Each function is compiled once for each `type` and `is_dot`. */
struct operands {
    enum kernel_number type;
    bool is_dot;
    const uint8_t *a, *b;
    size_t count;
};

ALWAYS_INLINE float float_at(enum kernel_number type, const uint8_t *bytes, size_t index) {
    if (type == KERNEL_FLOAT32) {
        float value;
        memcpy(&value, bytes + 4 * index, 4);
        return value;
    }
    uint16_t bits;
    memcpy(&bits, bytes + 2 * index, 2);
    return type == KERNEL_FLOAT16 ? float_from_float16(bits) : float_from_bfloat16(bits);
}

ALWAYS_INLINE float float_term(struct operands in, size_t index) {
    float a = float_at(in.type, in.a, index), b = float_at(in.type, in.b, index);
    float term = in.is_dot ? a * b : (a - b) * (a - b);
    KEEP_ROUNDED(term);
    return term;
}

ALWAYS_INLINE double double_term(struct operands in, size_t index) {
    double a, b;
    memcpy(&a, in.a + 8 * index, 8);
    memcpy(&b, in.b + 8 * index, 8);
    double term = in.is_dot ? a * b : (a - b) * (a - b);
    KEEP_ROUNDED(term);
    return term;
}

/* Leaves the total in sums[0]. */
#define FOLD(sums, count)                                                                                    \
    _Pragma("GCC unroll 8") for (int shift = __builtin_ctzl(count) - 1; shift >= 0; shift--)                 \
        _Pragma("GCC unroll 16") for (int lane = 0, half = 1 << shift; lane < half; lane++)(sums)[lane] +=   \
        (sums)[lane + half]

ALWAYS_INLINE float floats_rest(struct operands in, float sum) {
    for (size_t i = in.count - in.count % FLOAT_SUMS; i < in.count; i++)
        sum += float_term(in, i);
    return sum;
}

ALWAYS_INLINE double doubles_rest(struct operands in, double sum) {
    for (size_t i = in.count - in.count % DOUBLE_SUMS; i < in.count; i++)
        sum += double_term(in, i);
    return sum;
}

ALWAYS_INLINE int64_t integers_from(struct operands in, size_t start) {
    int64_t sum = 0;
    for (size_t i = start; i < in.count; i++) {
        int a = in.type == KERNEL_INT8 ? (int8_t)in.a[i] : in.a[i];
        int b = in.type == KERNEL_INT8 ? (int8_t)in.b[i] : in.b[i];
        sum += in.is_dot ? a * b : (a - b) * (a - b);
    }
    return sum;
}

static double sum_plain(struct operands in) {
    if (in.type == KERNEL_INT8 || in.type == KERNEL_UINT8) return (double)integers_from(in, 0);
    if (in.type == KERNEL_FLOAT64) {
        double sums[DOUBLE_SUMS] = {0};
        for (size_t i = 0; i < in.count - in.count % DOUBLE_SUMS; i++)
            sums[i % DOUBLE_SUMS] += double_term(in, i);
        FOLD(sums, DOUBLE_SUMS);
        return doubles_rest(in, sums[0]);
    }
    float sums[FLOAT_SUMS] = {0};
    for (size_t i = 0; i < in.count - in.count % FLOAT_SUMS; i++)
        sums[i % FLOAT_SUMS] += float_term(in, i);
    FOLD(sums, FLOAT_SUMS);
    return floats_rest(in, sums[0]);
}

static double dot_plain(enum kernel_number type, const void *a, const void *b, size_t count) {
    return sum_plain((struct operands){type, true, a, b, count});
}

static double squared_distance_plain(enum kernel_number type, const void *a, const void *b, size_t count) {
    return sum_plain((struct operands){type, false, a, b, count});
}

static int32_t dot_codes_plain(const int8_t *a, const int8_t *b, size_t count) {
    int32_t sum = 0;
    for (size_t i = 0; i < count; i++)
        sum += a[i] * b[i];
    return sum;
}

static int32_t dot_nibbles_plain(const uint8_t *a, const uint8_t *b, size_t bytes) {
    int32_t sum = 0;
    for (size_t i = 0; i < bytes; i++)
        sum += (a[i] & 15) * (b[i] & 15) + (a[i] >> 4) * (b[i] >> 4);
    return sum;
}

ALWAYS_INLINE uint32_t hamming_words(const uint8_t *a, const uint8_t *b, size_t words) {
    uint32_t sum = 0;
    for (size_t i = 0; i < words; i++)
        sum += (uint32_t)__builtin_popcountll(load_word(a + 8 * i) ^ load_word(b + 8 * i));
    return sum;
}

static uint32_t hamming_plain(const void *a, const void *b, size_t words) {
    return hamming_words(a, b, words);
}

#ifdef VECTOR_BYTES

#define SUM_VECTORS (SUMS_BYTES / VECTOR_BYTES)
#define LANES_32    (VECTOR_BYTES / 4)
typedef VECTOR_OF(float) floats;
typedef VECTOR_OF(double) doubles;
typedef VECTOR_OF(int16_t) shorts;
typedef VECTOR_OF(int32_t) ints;

/* widen_floats, widen_bytes       load half a vector into lanes of twice the width
 * short_products, code_products   the products of all lanes, added in groups */
#if defined(__x86_64__)

VECTOR_INLINE floats widen_floats(enum kernel_number type, const uint8_t *at) {
    __m128i half = _mm_loadu_si128((const void *)at);
    if (type == KERNEL_FLOAT16) return (floats)_mm256_cvtph_ps(half);
    return (floats)_mm256_slli_epi32(_mm256_cvtepu16_epi32(half), 16);
}

VECTOR_INLINE shorts widen_bytes(enum kernel_number type, const uint8_t *at) {
    __m128i half = _mm_loadu_si128((const void *)at);
    return (shorts)(type == KERNEL_INT8 ? _mm256_cvtepi8_epi16(half) : _mm256_cvtepu8_epi16(half));
}

VECTOR_INLINE ints short_products(shorts a, shorts b) {
    return (ints)_mm256_madd_epi16((__m256i)a, (__m256i)b);
}

VECTOR_INLINE ints code_products(vector a, vector b) {
    /* The instruction takes one unsigned operand, so the signs of `a` move to `b`. */
    __m256i pairs =
        _mm256_maddubs_epi16(_mm256_abs_epi8((__m256i)a), _mm256_sign_epi8((__m256i)b, (__m256i)a));
    return short_products((shorts)pairs, (shorts){0} + 1);
}

#else

VECTOR_INLINE floats widen_floats(enum kernel_number type, const uint8_t *at) {
    uint8x8_t half = vld1_u8(at);
    if (type == KERNEL_FLOAT16) return (floats)vcvt_f32_f16(vreinterpret_f16_u8(half));
    return (floats)vshll_n_u16(vreinterpret_u16_u8(half), 16);
}

VECTOR_INLINE shorts widen_bytes(enum kernel_number type, const uint8_t *at) {
    uint8x8_t half = vld1_u8(at);
    return type == KERNEL_INT8 ? (shorts)vmovl_s8(vreinterpret_s8_u8(half)) : (shorts)vmovl_u8(half);
}

VECTOR_INLINE ints short_products(shorts a, shorts b) {
    int32x4_t low = vmull_s16(vget_low_s16((int16x8_t)a), vget_low_s16((int16x8_t)b));
    return (ints)vmlal_high_s16(low, (int16x8_t)a, (int16x8_t)b);
}

VECTOR_INLINE ints code_products(vector a, vector b) {
    int16x8_t low = vmull_s8(vget_low_s8((int8x16_t)a), vget_low_s8((int8x16_t)b));
    return (ints)vpaddlq_s16(vmlal_high_s8(low, (int8x16_t)a, (int8x16_t)b));
}

#endif

VECTOR_INLINE floats floats_at(enum kernel_number type, const uint8_t *bytes, size_t index) {
    if (type == KERNEL_FLOAT32) return (floats)vector_load(bytes + 4 * index);
    return widen_floats(type, bytes + 2 * index);
}

VECTOR_INLINE double sum_floats(struct operands in) {
    floats sums[SUM_VECTORS] = {0};
    for (size_t i = 0; i + FLOAT_SUMS <= in.count; i += FLOAT_SUMS) {
#pragma GCC unroll 8
        for (size_t j = 0; j < SUM_VECTORS; j++) {
            floats a = floats_at(in.type, in.a, i + j * LANES_32),
                   b = floats_at(in.type, in.b, i + j * LANES_32);
            floats term = in.is_dot ? a * b : (a - b) * (a - b);
            KEEP_ROUNDED(term);
            sums[j] += term;
        }
    }
    FOLD(sums, SUM_VECTORS);
    float lanes[LANES_32];
    memcpy(lanes, &sums[0], sizeof(lanes));
    FOLD(lanes, LANES_32);
    return floats_rest(in, lanes[0]);
}

VECTOR_INLINE double sum_doubles(struct operands in) {
    doubles sums[SUM_VECTORS] = {0};
    for (size_t at = 0; at + SUMS_BYTES <= 8 * in.count; at += SUMS_BYTES) {
#pragma GCC unroll 8
        for (size_t j = 0; j < SUM_VECTORS; j++) {
            doubles a = (doubles)vector_load(in.a + at + j * VECTOR_BYTES);
            doubles b = (doubles)vector_load(in.b + at + j * VECTOR_BYTES);
            doubles term = in.is_dot ? a * b : (a - b) * (a - b);
            KEEP_ROUNDED(term);
            sums[j] += term;
        }
    }
    FOLD(sums, SUM_VECTORS);
    double lanes[LANES_32 / 2];
    memcpy(lanes, &sums[0], sizeof(lanes));
    FOLD(lanes, LANES_32 / 2);
    return doubles_rest(in, lanes[0]);
}

static_assert(KERNEL_COMPONENTS_MAX / LANES_32 * 255LL * 255 <= INT32_MAX, "a lane holds its sum");

VECTOR_INLINE double sum_integers(struct operands in) {
    ints sums = {0};
    size_t done = 0;
    for (; done + VECTOR_BYTES / 2 <= in.count; done += VECTOR_BYTES / 2) {
        shorts a = widen_bytes(in.type, in.a + done), b = widen_bytes(in.type, in.b + done);
        sums += in.is_dot ? short_products(a, b) : short_products(a - b, a - b);
    }
    int64_t sum = integers_from(in, done);
    for (int lane = 0; lane < LANES_32; lane++)
        sum += sums[lane];
    return (double)sum;
}

VECTOR_INLINE double sum_vector(enum kernel_number type, bool is_dot, const void *a, const void *b,
                                size_t count) {
    switch (type) {
    case KERNEL_FLOAT32: return sum_floats((struct operands){KERNEL_FLOAT32, is_dot, a, b, count});
    case KERNEL_BFLOAT16: return sum_floats((struct operands){KERNEL_BFLOAT16, is_dot, a, b, count});
    case KERNEL_FLOAT16: return sum_floats((struct operands){KERNEL_FLOAT16, is_dot, a, b, count});
    case KERNEL_INT8: return sum_integers((struct operands){KERNEL_INT8, is_dot, a, b, count});
    case KERNEL_UINT8: return sum_integers((struct operands){KERNEL_UINT8, is_dot, a, b, count});
    case KERNEL_FLOAT64: break;
    }
    return sum_doubles((struct operands){KERNEL_FLOAT64, is_dot, a, b, count});
}

VECTOR_CODE static double dot_vector(enum kernel_number type, const void *a, const void *b, size_t count) {
    return sum_vector(type, true, a, b, count);
}

VECTOR_CODE static double squared_distance_vector(enum kernel_number type, const void *a, const void *b,
                                                  size_t count) {
    return sum_vector(type, false, a, b, count);
}

VECTOR_CODE static int32_t dot_codes_vector(const int8_t *a, const int8_t *b, size_t count) {
    ints sums = {0};
    size_t whole = count - count % VECTOR_BYTES;
#pragma GCC unroll 2
    for (size_t i = 0; i < whole; i += VECTOR_BYTES)
        sums += code_products(vector_load((const uint8_t *)a + i), vector_load((const uint8_t *)b + i));
    int32_t sum = 0;
    for (int lane = 0; lane < LANES_32; lane++)
        sum += sums[lane];
    for (size_t i = whole; i < count; i++)
        sum += a[i] * b[i];
    return sum;
}

VECTOR_CODE static int32_t dot_nibbles_vector(const uint8_t *a, const uint8_t *b, size_t bytes) {
    size_t whole = bytes - bytes % VECTOR_BYTES;
    int32_t sum = dot_nibbles_plain(a + whole, b + whole, bytes - whole);
    ints sums = {0};
    for (size_t i = 0; i < whole; i += VECTOR_BYTES) {
        vector x = vector_load(a + i), y = vector_load(b + i);
        sums += code_products(x & 15, y & 15) + code_products(x >> 4, y >> 4);
    }
    for (int lane = 0; lane < LANES_32; lane++)
        sum += sums[lane];
    return sum;
}

VECTOR_CODE static uint32_t hamming_vector(const void *a, const void *b, size_t words) {
    return hamming_words(a, b, words);
}

#endif

void kernels_choose_distance(struct kernels *table, unsigned features) {
    table->dot = dot_plain;
    table->squared_distance = squared_distance_plain;
    table->dot_codes = dot_codes_plain;
    table->dot_nibbles = dot_nibbles_plain;
    table->hamming = hamming_plain;
#ifdef VECTOR_BYTES
    if (!(features & CPU_VECTORS)) return;
    table->dot = dot_vector;
    table->squared_distance = squared_distance_vector;
    table->dot_codes = dot_codes_vector;
    table->dot_nibbles = dot_nibbles_vector;
    table->hamming = hamming_vector;
#endif
}
