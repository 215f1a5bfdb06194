/* CRC16-XMODEM (polynomial 0x1021, not reflected). CRC64-Jones is a kernel (common/kernels/crc64.c).
 *
 * CRC16 is computed for every key where there are slots, so it takes eight bytes a step: table t gives the
 * effect of a byte that has t further bytes behind it in the same step, and the eight effects are combined by
 * exclusive or.
 *
 *      crc ^ next 8 bytes:  b0   b1   b2   b3   b4   b5   b6   b7
 *                           T7   T6   T5   T4   T3   T2   T1   T0   ──xor──► crc
 *
 * The tables are computed before main, from the polynomial. */
#include "common/base/crc.h"
#include "common/kernels/kernels.h"
#include <endian.h>
#include <string.h>

#define CRC16_POLY 0x1021

static uint16_t table16[8][256];

__attribute__((constructor)) static void compute_tables(void) {
    for (unsigned byte = 0; byte < 256; byte++) {
        uint16_t c16 = (uint16_t)(byte << 8);
        for (int bit = 0; bit < 8; bit++)
            c16 = (uint16_t)(c16 & 0x8000 ? c16 << 1 ^ CRC16_POLY : c16 << 1);
        table16[0][byte] = c16;
    }
    for (int t = 1; t < 8; t++)
        for (unsigned byte = 0; byte < 256; byte++) {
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

uint64_t crc64(uint64_t crc, const void *bytes, size_t len) {
    return kernels.crc64(crc, bytes, len);
}
