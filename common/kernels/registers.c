/* Kernels for the registers of HyperLogLogs.
 *
 *      packed   bbaaaaaa ccccbbbb ddddddcc      four registers in three bytes
 *      runs     00nnnnnn, 1vvvvvnn              n + 1 registers
 *               01nnnnnn nnnnnnnn               the same, in a wide run */
#include "common/kernels/kernels_int.h"
#include "common/kernels/vector.h"

/* --- plain --- */

static void raise_registers_plain(uint8_t *registers, const void *packed, size_t count) {
    for (const uint8_t *at = packed; count; count -= 4, at += 3, registers += 4) {
        uint32_t bits = at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16;
        for (unsigned i = 0; i < 4; i++) {
            uint8_t value = bits >> 6 * i & 63;
            registers[i] = value > registers[i] ? value : registers[i];
        }
    }
}

static void pack_registers_plain(void *packed, const uint8_t *registers, size_t count) {
    for (uint8_t *at = packed; count; count -= 4, at += 3, registers += 4) {
        at[0] = (uint8_t)(registers[0] | registers[1] << 6);
        at[1] = (uint8_t)(registers[1] >> 2 | registers[2] << 4);
        at[2] = (uint8_t)(registers[2] >> 4 | registers[3] << 2);
    }
}

static void count_registers_plain(const uint8_t *registers, size_t count,
                                  unsigned count_of[KERNEL_REGISTER_VALUES]) {
    /* Four sets of counters, so that an increment does not wait for the one before. */
    unsigned parts[4][KERNEL_REGISTER_VALUES] = {0};
    for (size_t i = 0; i < count; i++)
        parts[i % 4][registers[i] % KERNEL_REGISTER_VALUES]++;
    for (unsigned value = 0; value < KERNEL_REGISTER_VALUES; value++)
        count_of[value] = parts[0][value] + parts[1][value] + parts[2][value] + parts[3][value];
}

static size_t skip_runs_plain(const void *runs, size_t len, unsigned *registers) {
    const uint8_t *base = runs;
    unsigned left = *registers;
    size_t at = 0;
    while (at < len) {
        unsigned length = base[at] & (base[at] & 0x80 ? 3 : 63);
        bool wide = (base[at] & 0xc0) == 0x40;
        if (wide) {
            if (at + 1 == len) break;
            length = length << 8 | base[at + 1];
        }
        if (length >= left) break;
        left -= length + 1;
        at += 1 + wide;
    }
    *registers = left;
    return at;
}

/* --- packing, with the shuffles of each architecture --- */

#if defined(__x86_64__)

VECTOR_CODE static void raise_registers_vector(uint8_t *registers, const void *packed, size_t count) {
    /* Each 16 bits get the two bytes that hold two registers. The upper half is loaded four bytes early. */
    const __m256i pairs = _mm256_setr_epi8(0, 1, 1, 2, 3, 4, 4, 5, 6, 7, 7, 8, 9, 10, 10, 11, 4, 5, 5, 6, 7,
                                           8, 8, 9, 10, 11, 11, 12, 13, 14, 14, 15);
    const __m256i to_top = _mm256_set1_epi32(1 << 16 | 16);
    const uint8_t *at = packed;
    for (; count >= 32; count -= 32, at += 24, registers += 32) {
        __m256i bytes = _mm256_loadu2_m128i((const void *)(at + 8), (const void *)at);
        VECTOR_OF(uint16_t)
        two = (VECTOR_OF(uint16_t))_mm256_mullo_epi16(_mm256_shuffle_epi8(bytes, pairs), to_top);
        __m256i values = (__m256i)((two >> 4 & 0x003f) | (two >> 2 & 0x3f00));
        vector_store(registers, (vector)_mm256_max_epu8(values, (__m256i)vector_load(registers)));
    }
    raise_registers_plain(registers, at, count);
}

VECTOR_CODE static void pack_registers_vector(void *packed, const uint8_t *registers, size_t count) {
    const __m256i three_of_four =
        _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, -1, -1, -1, -1));
    const __m256i join_halves = _mm256_setr_epi32(0, 1, 2, 4, 5, 6, 3, 7);
    uint8_t *at = packed;
    for (; count >= 32; count -= 32, at += 24, registers += 32) {
        __m256i two = _mm256_maddubs_epi16((__m256i)vector_load(registers), _mm256_set1_epi16(64 << 8 | 1));
        __m256i four = _mm256_madd_epi16(two, _mm256_set1_epi32(4096 << 16 | 1));
        __m256i bytes = _mm256_permutevar8x32_epi32(_mm256_shuffle_epi8(four, three_of_four), join_halves);
        _mm_storeu_si128((void *)at, _mm256_castsi256_si128(bytes));
        _mm_storeu_si64(at + 16, _mm256_extracti128_si256(bytes, 1));
    }
    pack_registers_plain(at, registers, count);
}

#elif defined(__aarch64__)

static void raise_registers_vector(uint8_t *registers, const void *packed, size_t count) {
    const uint8_t *at = packed;
    for (; count >= 64; count -= 64, at += 48, registers += 64) {
        uint8x16x3_t in = vld3q_u8(at);
        uint8x16x4_t out = vld4q_u8(registers);
        out.val[0] = vmaxq_u8(out.val[0], in.val[0] & 63);
        out.val[1] = vmaxq_u8(out.val[1], (in.val[0] >> 6 | in.val[1] << 2) & 63);
        out.val[2] = vmaxq_u8(out.val[2], (in.val[1] >> 4 | in.val[2] << 4) & 63);
        out.val[3] = vmaxq_u8(out.val[3], in.val[2] >> 2);
        vst4q_u8(registers, out);
    }
    raise_registers_plain(registers, at, count);
}

static void pack_registers_vector(void *packed, const uint8_t *registers, size_t count) {
    uint8_t *at = packed;
    for (; count >= 64; count -= 64, at += 48, registers += 64) {
        uint8x16x4_t in = vld4q_u8(registers);
        uint8x16x3_t out = {
            {in.val[0] | in.val[1] << 6, in.val[1] >> 2 | in.val[2] << 4, in.val[2] >> 4 | in.val[3] << 2}};
        vst3q_u8(at, out);
    }
    pack_registers_plain(at, registers, count);
}

#endif

/* --- counting and skipping --- */

#ifdef VECTOR_BYTES

#define VALUES_PER_PASS 4
#define COUNTED_MAX     (128 * VECTOR_BYTES) /* in one go: a lane counts to 255 */

/* Counts a few values in each pass, from 0 up, until all registers are counted. A HyperLogLog of a million
 * elements has about 24 values. */
VECTOR_CODE static void count_registers_vector(const uint8_t *registers, size_t count,
                                               unsigned count_of[KERNEL_REGISTER_VALUES]) {
    size_t whole = count - count % VECTOR_BYTES;
    memset(count_of, 0, KERNEL_REGISTER_VALUES * sizeof(*count_of));
    for (size_t i = whole; i < count; i++)
        count_of[registers[i] % KERNEL_REGISTER_VALUES]++;

    for (size_t from = 0; from < whole; from += COUNTED_MAX) {
        size_t to = whole - from < COUNTED_MAX ? whole : from + COUNTED_MAX, left = to - from;
        for (unsigned first = 0; left && first < KERNEL_REGISTER_VALUES; first += VALUES_PER_PASS) {
            vector counts[VALUES_PER_PASS] = {0};
#pragma GCC unroll 2
            for (size_t at = from; at < to; at += VECTOR_BYTES) {
                vector v = vector_load(registers + at);
#pragma GCC unroll 4
                for (unsigned i = 0; i < VALUES_PER_PASS; i++)
                    counts[i] -= (vector)(v == (uint8_t)(first + i));
            }
#pragma GCC unroll 4
            for (unsigned i = 0; i < VALUES_PER_PASS; i++) {
                unsigned found = vector_sum(counts[i]);
                count_of[first + i] += found;
                left -= found;
            }
        }
    }
}

/* The second byte of a wide run may look like a first one. Its neighbours tell which it is, unless three such
 * bytes stand in a row. That takes two runs of zeros in a row, which only a forged HyperLogLog has. */
VECTOR_CODE static size_t skip_runs_vector(const void *runs, size_t len, unsigned *registers) {
    const uint8_t *base = runs;
    vector wide_before = {0};
    bool ends_inside_run = false;
    size_t at = 0;
    for (; len - at >= VECTOR_BYTES; at += VECTOR_BYTES) {
        vector v = vector_load(base + at), wide = (vector)((v & 0xc0) == 0x40);
        vector one_back = vector_shifted(wide_before, wide, 1),
               two_back = vector_shifted(wide_before, wide, 2);
        if (vector_any(wide & one_back & two_back)) break;
        vector first = wide & ~one_back, second = one_back & ~two_back;
        vector length_bits = ((vector)(v < 0x80) & 63) | 3;
        vector low = (second & v) | (~second & ((~first & v & length_bits) + 1));
        unsigned sum = vector_sum(low) + (vector_sum(first & v & 63) << 8);
        if (sum > *registers) break;
        *registers -= sum;
        wide_before = wide;
        ends_inside_run = first[VECTOR_BYTES - 1];
    }
    if (ends_inside_run) *registers += ((base[--at] & 63U) << 8) + 1;
    return at + skip_runs_plain(base + at, len - at, registers);
}

#endif

void kernels_choose_registers(struct kernels *table, unsigned features) {
    table->raise_registers = raise_registers_plain;
    table->pack_registers = pack_registers_plain;
    table->count_registers = count_registers_plain;
    table->skip_runs = skip_runs_plain;
#ifdef VECTOR_BYTES
    if (features & CPU_VECTORS) {
        table->raise_registers = raise_registers_vector;
        table->pack_registers = pack_registers_vector;
        table->count_registers = count_registers_vector;
        table->skip_runs = skip_runs_vector;
    }
#endif
}
