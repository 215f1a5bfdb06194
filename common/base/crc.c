/* CRC16-XMODEM (polynomial 0x1021, not reflected) and CRC64-Jones (polynomial 0xad93d23594c935a9, reflected).
 *
 * The 64-bit one checks whole snapshots, and the 16-bit one is asked for every key where there are slots, so
 * both take eight bytes a step: table t gives the effect of a byte that has t further bytes behind it in the
 * same step, and the eight effects are combined by exclusive or.
 *
 *      crc ^ next 8 bytes:  b0   b1   b2   b3   b4   b5   b6   b7
 *                           T7   T6   T5   T4   T3   T2   T1   T0   ──xor──► crc
 *
 * The tables are computed before main, from the polynomial: 20 KiB that nobody has to proofread.
 *
 * Where the processor multiplies without carries, long runs are folded first: 64 bytes are the same, modulo
 * the polynomial, as their product with x^512 laid over the next 64. A product of two reflected words comes
 * out one bit too low, hence the powers less one. What is left is 64 bytes for the tables. Of a snapshot's
 * helper this was a fifth of the time. */
#include "common/base/crc.h"
#include <endian.h>
#include <stdbool.h>
#include <string.h>
#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define CRC16_POLY          0x1021
#define CRC64_POLY_REVERSED 0x95ac9329ac4bc9b5

static uint16_t table16[8][256];
static uint64_t table64[8][256];

#if defined(__x86_64__)
#define FOLD_BYTES_MIN 256
static bool folds;
static uint64_t fold_low, fold_high; /* x^575 and x^511 */

static uint64_t power_of_x(unsigned n) {
    uint64_t power = (uint64_t)1 << 63;
    while (n--)
        power = power & 1 ? power >> 1 ^ CRC64_POLY_REVERSED : power >> 1;
    return power;
}

__attribute__((constructor)) static void compute_folding(void) {
    fold_low = power_of_x(512 + 64 - 1);
    fold_high = power_of_x(512 - 1);
    __builtin_cpu_init();
    folds = __builtin_cpu_supports("pclmul");
}

/* Leaves in `left` what has the same remainder as the `len` bytes at `at` after `crc`, without the last
 * `len` % 64. */
__attribute__((target("pclmul"))) static void fold(uint64_t crc, const unsigned char *at, size_t len,
                                                   unsigned char left[64]) {
    const __m128i by = _mm_set_epi64x((long long)fold_high, (long long)fold_low);
    __m128i lane[4];
    for (int i = 0; i < 4; i++)
        lane[i] = _mm_loadu_si128((const __m128i *)(const void *)(at + 16 * i));
    lane[0] = _mm_xor_si128(lane[0], _mm_cvtsi64_si128((long long)crc));
    for (at += 64, len -= 64; len >= 64; at += 64, len -= 64)
        for (int i = 0; i < 4; i++) {
            __m128i next = _mm_loadu_si128((const __m128i *)(const void *)(at + 16 * i));
            __m128i low = _mm_clmulepi64_si128(lane[i], by, 0x00),
                    high = _mm_clmulepi64_si128(lane[i], by, 0x11);
            lane[i] = _mm_xor_si128(_mm_xor_si128(low, high), next);
        }
    for (int i = 0; i < 4; i++)
        _mm_storeu_si128((__m128i *)(void *)(left + 16 * i), lane[i]);
}
#endif

__attribute__((constructor)) static void compute_tables(void) {
    for (unsigned byte = 0; byte < 256; byte++) {
        uint16_t c16 = (uint16_t)(byte << 8);
        uint64_t c64 = byte;
        for (int bit = 0; bit < 8; bit++) {
            c16 = (uint16_t)(c16 & 0x8000 ? c16 << 1 ^ CRC16_POLY : c16 << 1);
            c64 = c64 & 1 ? c64 >> 1 ^ CRC64_POLY_REVERSED : c64 >> 1;
        }
        table16[0][byte] = c16;
        table64[0][byte] = c64;
    }
    for (int t = 1; t < 8; t++)
        for (unsigned byte = 0; byte < 256; byte++) {
            uint64_t before = table64[t - 1][byte];
            table64[t][byte] = before >> 8 ^ table64[0][before & 0xff];
            uint16_t before16 = table16[t - 1][byte];
            table16[t][byte] = (uint16_t)(before16 << 8 ^ table16[0][before16 >> 8]);
        }
}

/* Eight bytes, the first of them in the lowest bits. */
static inline unsigned crc16_step(unsigned crc, uint64_t word) {
    return table16[7][(word ^ crc >> 8) & 0xff] ^ table16[6][(word >> 8 ^ crc) & 0xff] ^
           table16[5][word >> 16 & 0xff] ^ table16[4][word >> 24 & 0xff] ^ table16[3][word >> 32 & 0xff] ^
           table16[2][word >> 40 & 0xff] ^ table16[1][word >> 48 & 0xff] ^ table16[0][word >> 56];
}

static inline uint64_t load_word(const unsigned char *at) {
    uint64_t word;
    memcpy(&word, at, 8);
    return le64toh(word);
}

/* Leading zero bytes do not change this CRC, so the first step takes the odd bytes behind such zeros. */
uint16_t crc16(const void *bytes, size_t len) {
    const unsigned char *at = bytes;
    unsigned crc = 0;
    if (len < 8) {
        for (size_t i = 0; i < len; i++)
            crc ^= table16[len - 1 - i][at[i]];
        return (uint16_t)crc;
    }
    size_t head = (len - 1) % 8 + 1;
    crc = crc16_step(0, load_word(at) << (64 - 8 * head));
    for (size_t i = head; i < len; i += 8)
        crc = crc16_step(crc, load_word(at + i));
    return (uint16_t)crc;
}

static uint64_t crc64_by_table(uint64_t crc, const unsigned char *at, size_t len) {
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    for (; len >= 8; at += 8, len -= 8) {
        uint64_t word;
        memcpy(&word, at, 8);
        word ^= crc;
        crc = table64[7][word & 0xff] ^ table64[6][word >> 8 & 0xff] ^ table64[5][word >> 16 & 0xff] ^
              table64[4][word >> 24 & 0xff] ^ table64[3][word >> 32 & 0xff] ^ table64[2][word >> 40 & 0xff] ^
              table64[1][word >> 48 & 0xff] ^ table64[0][word >> 56];
    }
#endif
    for (size_t i = 0; i < len; i++)
        crc = crc >> 8 ^ table64[0][(crc ^ at[i]) & 0xff];
    return crc;
}

uint64_t crc64(uint64_t crc, const void *bytes, size_t len) {
    const unsigned char *at = bytes;
#if defined(__x86_64__)
    if (folds && len >= FOLD_BYTES_MIN) {
        unsigned char left[64];
        fold(crc, at, len, left);
        crc = crc64_by_table(0, left, sizeof(left));
        at += len & ~(size_t)63;
        len &= 63;
    }
#endif
    return crc64_by_table(crc, at, len);
}
