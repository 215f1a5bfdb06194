/* One vector type for AVX2 and NEON, so that most kernels are written once for both.
 *
 * The compiler provides arithmetic, logic and comparisons, lane by lane; a comparison gives 0 or all ones.
 * This file adds what it lacks. VECTOR_BYTES is undefined on other architectures. */
#ifndef TORC_KERNELS_VECTOR_H
#define TORC_KERNELS_VECTOR_H

#include <stdint.h>
#include <string.h>

/* For a body that is compiled once for each value of a constant argument. */
#define ALWAYS_INLINE static inline __attribute__((always_inline))

ALWAYS_INLINE uint64_t load_word(const uint8_t *at) {
    uint64_t word;
    memcpy(&word, at, sizeof(word));
    return word;
}

#if defined(__x86_64__)
#include <immintrin.h>
#define VECTOR_BYTES     32
#define VECTOR_MASK_STEP 1
#define VECTOR_CODE      __attribute__((target("avx2,f16c,popcnt")))
#elif defined(__aarch64__)
#include <arm_neon.h>
#define VECTOR_BYTES     16
#define VECTOR_MASK_STEP 4
#define VECTOR_CODE
#endif

#ifdef VECTOR_BYTES

#define VECTOR_OF(type) type __attribute__((vector_size(VECTOR_BYTES)))
#define VECTOR_INLINE   ALWAYS_INLINE VECTOR_CODE
typedef VECTOR_OF(uint8_t) vector;

VECTOR_INLINE vector vector_load(const uint8_t *at) {
    vector v;
    memcpy(&v, at, sizeof(v));
    return v;
}

VECTOR_INLINE void vector_store(uint8_t *at, vector v) {
    memcpy(at, &v, sizeof(v));
}

/* The bytes from `at` to the next aligned address. An access that spans two cache lines costs two. */
ALWAYS_INLINE size_t vector_misalignment(const void *at) {
    return -(uintptr_t)at & (VECTOR_BYTES - 1);
}

/* vector_any      whether any bit is set
 * vector_mask     of a comparison: bit i * VECTOR_MASK_STEP is set if lane i is
 * vector_sum      the sum of the bytes
 * vector_shifted  the last `lanes` (a constant) of `before`, followed by the first ones of `v` */
#if defined(__x86_64__)

VECTOR_INLINE bool vector_any(vector v) {
    return !_mm256_testz_si256((__m256i)v, (__m256i)v);
}

VECTOR_INLINE uint64_t vector_mask(vector v) {
    return (uint32_t)_mm256_movemask_epi8((__m256i)v);
}

VECTOR_INLINE unsigned vector_sum(vector v) {
    __m256i quarters = _mm256_sad_epu8((__m256i)v, _mm256_setzero_si256());
    __m128i halves = _mm256_castsi256_si128(quarters) + _mm256_extracti128_si256(quarters, 1);
    return (unsigned)(halves[0] + halves[1]);
}

#define vector_shifted(before, v, lanes)                                                                     \
    ((vector)_mm256_alignr_epi8(                                                                             \
        (__m256i)(v), _mm256_permute2x128_si256((__m256i)(before), (__m256i)(v), 0x21), 16 - (lanes)))

#else

VECTOR_INLINE bool vector_any(vector v) {
    return vmaxvq_u32((uint32x4_t)v) != 0;
}

VECTOR_INLINE uint64_t vector_mask(vector v) {
    return vget_lane_u64((uint64x1_t)vshrn_n_u16((uint16x8_t)v, 4), 0) & 0x1111111111111111;
}

VECTOR_INLINE unsigned vector_sum(vector v) {
    return vaddlvq_u8((uint8x16_t)v);
}

#define vector_shifted(before, v, lanes)                                                                     \
    ((vector)vextq_u8((uint8x16_t)(before), (uint8x16_t)(v), 16 - (lanes)))

#endif

/* The first lane of a mask that is not 0. */
ALWAYS_INLINE size_t vector_first_lane(uint64_t mask) {
    return (size_t)__builtin_ctzll(mask) / VECTOR_MASK_STEP;
}

#endif
#endif
