/* Floating-point numbers whose results are the same on every processor. */
#ifndef TORC_KERNELS_FLOATS_H
#define TORC_KERNELS_FLOATS_H

#include <stdint.h>
#include <string.h>

/* Keeps the compiler from fusing the multiplication that gave `variable` with a later addition, which would
 * round differently. */
#if defined(__x86_64__)
#define KEEP_ROUNDED(variable) __asm__("" : "+x"(variable))
#elif defined(__aarch64__)
#define KEEP_ROUNDED(variable) __asm__("" : "+w"(variable))
#else
#define KEEP_ROUNDED(variable) __asm__("" : "+m"(variable))
#endif

static inline float float_from_bits(uint32_t bits) {
    float value;
    memcpy(&value, &bits, sizeof(value));
    return value;
}

static inline uint32_t float_to_bits(float value) {
    uint32_t bits;
    memcpy(&bits, &value, sizeof(bits));
    return bits;
}

static inline float float_from_bfloat16(uint16_t bits) {
    return float_from_bits((uint32_t)bits << 16);
}

static inline float float_from_float16(uint16_t bits) {
    uint32_t moved = (bits & 0x8000U) << 16 | (bits & 0x7fffU) << 13;
    if ((bits & 0x7c00) == 0x7c00) return float_from_bits(moved | 0x7f800000);
    return float_from_bits(moved) * 0x1p112F; /* the difference of the exponents' biases */
}

#endif
