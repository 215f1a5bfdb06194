/* The kernel for CRC64-Jones (polynomial 0xad93d23594c935a9, reflected).
 *
 * The plain version takes eight bytes a step: table t gives the effect of a byte that has t further bytes
 * behind it in the same step, and the eight effects are combined by exclusive or.
 *
 * Where the processor multiplies without carries, long inputs are folded first: 64 bytes are the same, modulo
 * the polynomial, as their product with x^512 laid over the next 64. A product of two reflected words comes
 * out one bit too low, hence the powers less one. The last 64 bytes are left for the tables. */
#include "common/kernels/kernels_int.h"
#include "common/kernels/vector.h"
#include <endian.h>

#define POLYNOMIAL_REVERSED 0x95ac9329ac4bc9b5
#define FOLD_BYTES_MIN      128

static uint64_t tables[8][256];
static uint64_t fold_powers[2]; /* x^575 and x^511 */

static uint64_t times_power_of_x(uint64_t value, unsigned power) {
    while (power--)
        value = value & 1 ? value >> 1 ^ POLYNOMIAL_REVERSED : value >> 1;
    return value;
}

__attribute__((constructor(101))) static void compute_tables(void) {
    for (unsigned byte = 0; byte < 256; byte++)
        tables[0][byte] = times_power_of_x(byte, 8);
    for (unsigned t = 1; t < 8; t++)
        for (unsigned byte = 0; byte < 256; byte++)
            tables[t][byte] = tables[t - 1][byte] >> 8 ^ tables[0][tables[t - 1][byte] & 0xff];
    const uint64_t one = (uint64_t)1 << 63;
    fold_powers[0] = times_power_of_x(one, 512 + 64 - 1);
    fold_powers[1] = times_power_of_x(one, 512 - 1);
}

static uint64_t crc64_plain(uint64_t crc, const void *bytes, size_t len) {
    const uint8_t *at = bytes;
    for (; len >= 8; at += 8, len -= 8) {
        uint64_t word = le64toh(load_word(at)) ^ crc;
        crc = tables[7][word & 0xff] ^ tables[6][word >> 8 & 0xff] ^ tables[5][word >> 16 & 0xff] ^
              tables[4][word >> 24 & 0xff] ^ tables[3][word >> 32 & 0xff] ^ tables[2][word >> 40 & 0xff] ^
              tables[1][word >> 48 & 0xff] ^ tables[0][word >> 56];
    }
    for (size_t i = 0; i < len; i++)
        crc = crc >> 8 ^ tables[0][(crc ^ at[i]) & 0xff];
    return crc;
}

#ifdef VECTOR_BYTES

typedef uint64_t word_pair __attribute__((vector_size(16)));

/* The sum of the carry-less products of the low words and of the high words. */
#if defined(__x86_64__)
#define CARRYLESS_CODE __attribute__((target("pclmul")))
ALWAYS_INLINE CARRYLESS_CODE word_pair multiply(word_pair a, word_pair b) {
    return (word_pair)(_mm_clmulepi64_si128((__m128i)a, (__m128i)b, 0x00) ^
                       _mm_clmulepi64_si128((__m128i)a, (__m128i)b, 0x11));
}
#else
#define CARRYLESS_CODE __attribute__((target("+crypto")))
ALWAYS_INLINE CARRYLESS_CODE word_pair multiply(word_pair a, word_pair b) {
    return (word_pair)vreinterpretq_u64_p128(vmull_p64((poly64_t)a[0], (poly64_t)b[0])) ^
           (word_pair)vreinterpretq_u64_p128(vmull_high_p64((poly64x2_t)a, (poly64x2_t)b));
}
#endif

ALWAYS_INLINE word_pair load_pair(const uint8_t *at) {
    word_pair pair;
    memcpy(&pair, at, sizeof(pair));
    return pair;
}

CARRYLESS_CODE static uint64_t crc64_folding(uint64_t crc, const void *bytes, size_t len) {
    if (len < FOLD_BYTES_MIN) return crc64_plain(crc, bytes, len);
    const uint8_t *at = bytes;
    const word_pair powers = {fold_powers[0], fold_powers[1]};
    word_pair a = load_pair(at) ^ (word_pair) { crc, 0 };
    word_pair b = load_pair(at + 16), c = load_pair(at + 32), d = load_pair(at + 48);
    for (at += 64, len -= 64; len >= 64; at += 64, len -= 64) {
        a = multiply(a, powers) ^ load_pair(at);
        b = multiply(b, powers) ^ load_pair(at + 16);
        c = multiply(c, powers) ^ load_pair(at + 32);
        d = multiply(d, powers) ^ load_pair(at + 48);
    }
    const word_pair folded[] = {a, b, c, d};
    return crc64_plain(crc64_plain(0, folded, sizeof(folded)), at, len);
}

#endif

void kernels_choose_crc64(struct kernels *table, unsigned features) {
    table->crc64 = crc64_plain;
#ifdef VECTOR_BYTES
    if (features & CPU_CARRYLESS) table->crc64 = crc64_folding;
#endif
}
