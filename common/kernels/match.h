/* Finding a byte among eight. This is too short for a call through the table of kernels, so it is inline, and
 * uses only instructions that every processor of the architecture has. */
#ifndef TORC_KERNELS_MATCH_H
#define TORC_KERNELS_MATCH_H

#include <stdint.h>
#if defined(__x86_64__)
#include <emmintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

/* Bit i is set if the i-th of eight bytes equals `byte`. */
static inline unsigned match_eight_plain(const void *bytes, uint8_t byte) {
    unsigned hits = 0;
    for (unsigned i = 0; i < 8; i++)
        hits |= (unsigned)(((const uint8_t *)bytes)[i] == byte) << i;
    return hits;
}

static inline unsigned match_eight(const void *bytes, uint8_t byte) {
#if defined(__x86_64__)
    return (unsigned)_mm_movemask_epi8(_mm_cmpeq_epi8(_mm_loadl_epi64(bytes), _mm_set1_epi8((char)byte))) &
           0xff;
#elif defined(__aarch64__)
    const uint8x8_t bits = {1, 2, 4, 8, 16, 32, 64, 128};
    return vaddv_u8(vceq_u8(vld1_u8(bytes), vdup_n_u8(byte)) & bits);
#else
    return match_eight_plain(bytes, byte);
#endif
}

#endif
