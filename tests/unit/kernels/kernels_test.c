/* Every version of every kernel that this processor can run, against the plain one.
 *
 * Buffers have random lengths and alignments, and half of them touch an unmapped page, so that an access
 * outside of a range crashes. The tests of the kernels' users compare the results with models. */
#include "common/kernels/kernels.h"
#include "common/kernels/lzf.h"
#include "common/kernels/match.h"
#include "tests/unit/support/test.h"
#include <liblzf/lzf.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#define AREA_BYTES ((size_t)64 << 10) /* a multiple of every page size */
#define AREAS      3
#define LEN_MAX    20000

static struct kernels plain, tested;
static uint8_t *areas[AREAS];

static size_t draw_len(struct rng *rng) {
    static const size_t limits[] = {8, 70, 70, 300, 300, 1500, 1500, LEN_MAX};
    return rng_below(rng, limits[rng_below(rng, sizeof(limits) / sizeof(*limits))]);
}

/* `len` random bytes, at or near one end of an area. */
static uint8_t *draw_bytes(struct rng *rng, unsigned area, size_t len) {
    size_t gap = rng_below(rng, 2) ? 0 : rng_below(rng, 64);
    uint8_t *bytes = areas[area] + (rng_below(rng, 2) ? gap : AREA_BYTES - len - gap);
    for (size_t i = 0; i < len; i += 8) {
        uint64_t word = rng_next(rng);
        memcpy(bytes + i, &word, len - i < 8 ? len - i : 8);
    }
    return bytes;
}

/* An area that is written to has FILLER everywhere else. */
#define FILLER 0x5a
#define MARGIN 64

static uint8_t *draw_output(struct rng *rng, size_t len) {
    memset(areas[0], FILLER, len + 2 * MARGIN);
    memset(areas[0] + AREA_BYTES - len - 2 * MARGIN, FILLER, len + 2 * MARGIN);
    return draw_bytes(rng, 0, len);
}

static void assert_output(const uint8_t *out, const uint8_t *expected, size_t len) {
    assert_int_equal(memcmp(out, expected, len), 0);
    size_t start = (size_t)(out - areas[0]);
    for (size_t i = 0; i < MARGIN; i++) {
        if (i < start) assert_int_equal(areas[0][start - 1 - i], FILLER);
        if (start + len + i < AREA_BYTES) assert_int_equal(out[len + i], FILLER);
    }
}

static void compare_count_bits(struct rng *rng) {
    size_t len = draw_len(rng);
    uint8_t *bytes = draw_bytes(rng, 0, len);
    if (rng_below(rng, 4) == 0) memset(bytes, 0xff, len); /* the most that a counter can get */
    assert_int_equal(tested.count_bits(bytes, len), plain.count_bits(bytes, len));
}

static void compare_combine(struct rng *rng) {
    size_t len = draw_len(rng);
    enum kernel_op op = (enum kernel_op)rng_below(rng, KERNEL_NOT + 1);
    uint8_t expected[LEN_MAX], *out = draw_output(rng, len);
    const uint8_t *a = rng_below(rng, 3) ? draw_bytes(rng, 1, len) : out;
    const uint8_t *b = rng_below(rng, 3) ? draw_bytes(rng, 2, len) : out;
    plain.combine(op, expected, a, b, len);
    tested.combine(op, out, a, b, len);
    assert_output(out, expected, len);
}

/* Floats are finite, and close enough in size that the order of a sum shows in its result. */
static const uint8_t *draw_numbers(struct rng *rng, unsigned area, enum kernel_number type, size_t count) {
    static const size_t widths[] = {4, 8, 2, 2, 1, 1};
    size_t width = widths[type];
    uint8_t *bytes = draw_bytes(rng, area, count * width);
    for (size_t i = width - 1; width > 1 && i < count * width; i += width)
        bytes[i] = type == KERNEL_FLOAT16 ? bytes[i] & 0xbf : (bytes[i] & 0x80) | 0x3f;
    return bytes;
}

static void compare_distances(struct rng *rng) {
    enum kernel_number type = (enum kernel_number)rng_below(rng, KERNEL_UINT8 + 1);
    size_t count = draw_len(rng) / 4;
    const uint8_t *a = draw_numbers(rng, 1, type, count), *b = draw_numbers(rng, 2, type, count);
    assert_true(tested.dot(type, a, b, count) == plain.dot(type, a, b, count));
    assert_true(tested.squared_distance(type, a, b, count) == plain.squared_distance(type, a, b, count));
}

static void compare_dot_nibbles(struct rng *rng) {
    size_t bytes = draw_len(rng);
    const uint8_t *a = draw_bytes(rng, 1, bytes), *b = draw_bytes(rng, 2, bytes);
    assert_int_equal(tested.dot_nibbles(a, b, bytes), plain.dot_nibbles(a, b, bytes));
}

static void compare_dot_codes(struct rng *rng) {
    size_t count = draw_len(rng);
    int8_t *a = (int8_t *)draw_bytes(rng, 1, count), *b = (int8_t *)draw_bytes(rng, 2, count);
    for (size_t i = 0; i < count; i++) {
        a[i] += a[i] == INT8_MIN;
        b[i] += b[i] == INT8_MIN;
    }
    assert_true(tested.dot_codes(a, b, count) == plain.dot(KERNEL_INT8, a, b, count));
}

static void compare_hamming(struct rng *rng) {
    size_t words = draw_len(rng) / 8;
    uint8_t different[LEN_MAX], *a = draw_bytes(rng, 1, 8 * words), *b = draw_bytes(rng, 2, 8 * words);
    plain.combine(KERNEL_XOR, different, a, b, 8 * words);
    assert_int_equal(tested.hamming(a, b, words), plain.count_bits(different, 8 * words));
}

static void compare_span(struct rng *rng) {
    size_t len = draw_len(rng);
    uint8_t *bytes = draw_bytes(rng, 0, len), byte = (uint8_t)rng_next(rng);
    memset(bytes, byte, len);
    for (uint64_t n = rng_below(rng, 3); n > 0 && len > 0; n--)
        bytes[rng_below(rng, len)] ^= (uint8_t)(1 << rng_below(rng, 8));
    assert_int_equal(tested.span(bytes, len, byte), plain.span(bytes, len, byte));
}

static void compare_find(struct rng *rng) {
    size_t len = draw_len(rng), needle_len = 1 + rng_below(rng, rng_below(rng, 2) ? 6 : 50);
    uint8_t *bytes = draw_bytes(rng, 0, len), *needle = draw_bytes(rng, 1, needle_len);
    uint8_t mask = rng_below(rng, 2) ? 0x81 : 0xff; /* few different bytes make partial matches likely */
    for (size_t i = 0; i < len; i++)
        bytes[i] &= mask;
    for (size_t i = 0; i < needle_len; i++)
        needle[i] &= mask;
    if (needle_len <= len && rng_below(rng, 2))
        memcpy(needle, bytes + (rng_below(rng, 3) ? rng_below(rng, len - needle_len + 1) : len - needle_len),
               needle_len);
    const void *expected = plain.find(bytes, len, needle, needle_len);
    assert_ptr_equal(expected, memmem(bytes, len, needle, needle_len));
    assert_ptr_equal(tested.find(bytes, len, needle, needle_len), expected);
}

static void compare_sift_integers(struct rng *rng) {
    enum { COUNT_MAX = 300 };
    unsigned width = 2U << rng_below(rng, 3);
    size_t set_count = rng_below(rng, COUNT_MAX), count = rng_below(rng, COUNT_MAX);
    uint8_t *bytes = draw_bytes(rng, 1, set_count * width);
    int64_t member = -(int64_t)rng_below(rng, 1000);
    for (size_t i = 0; i < set_count; i++) {
        member += 1 + (int64_t)rng_below(rng, 6);
        memcpy(bytes + i * width, &member, width); /* little-endian */
    }
    /* The first and the last third equal members only in their low 16 or 32 bits. */
    int64_t values[COUNT_MAX], expected[COUNT_MAX], value = -(int64_t)rng_below(rng, 1000);
    int64_t wrap = rng_below(rng, 2) ? 0 : (int64_t)1 << (16 << rng_below(rng, 2));
    uint64_t step_max = 1 + rng_below(rng, 50);
    for (size_t i = 0; i < count; i++) {
        value += 1 + (int64_t)rng_below(rng, step_max);
        values[i] = expected[i] = value + wrap * ((int64_t)(3 * i / count) - 1);
    }
    struct sorted_integers set = {bytes, set_count, width};
    bool present = rng_below(rng, 2);
    size_t kept = plain.sift_integers(expected, count, set, present);
    assert_int_equal(tested.sift_integers(values, count, set, present), kept);
    assert_int_equal(memcmp(values, expected, kept * sizeof(*values)), 0);
}

static void limit_registers(struct rng *rng, uint8_t *registers, size_t count) {
    unsigned values = 1 + (unsigned)rng_below(rng, rng_below(rng, 4) ? KERNEL_REGISTER_VALUES : 1);
    unsigned lowest = (unsigned)rng_below(rng, KERNEL_REGISTER_VALUES - values + 1);
    for (size_t i = 0; i < count; i++)
        registers[i] = (uint8_t)(lowest + registers[i] % values);
}

static void compare_raise_registers(struct rng *rng) {
    size_t count = draw_len(rng) / 4 * 4;
    uint8_t expected[LEN_MAX], *registers = draw_output(rng, count);
    const uint8_t *packed = draw_bytes(rng, 1, count / 4 * 3);
    limit_registers(rng, registers, count);
    memcpy(expected, registers, count);
    plain.raise_registers(expected, packed, count);
    tested.raise_registers(registers, packed, count);
    assert_output(registers, expected, count);
}

static void compare_pack_registers(struct rng *rng) {
    size_t count = draw_len(rng) / 4 * 4;
    uint8_t expected[LEN_MAX], *packed = draw_output(rng, count / 4 * 3),
                               *registers = draw_bytes(rng, 1, count);
    limit_registers(rng, registers, count);
    plain.pack_registers(expected, registers, count);
    tested.pack_registers(packed, registers, count);
    assert_output(packed, expected, count / 4 * 3);
}

static void compare_count_registers(struct rng *rng) {
    size_t count = draw_len(rng) / 4 * 4;
    uint8_t *registers = draw_bytes(rng, 0, count);
    limit_registers(rng, registers, count);
    unsigned expected[KERNEL_REGISTER_VALUES], count_of[KERNEL_REGISTER_VALUES];
    plain.count_registers(registers, count, expected);
    tested.count_registers(registers, count, count_of);
    assert_memory_equal(count_of, expected, sizeof(expected));
}

static void compare_skip_runs(struct rng *rng) {
    size_t len = draw_len(rng) % 3000;
    uint8_t *runs = draw_bytes(rng, 0, len);
    /* Mostly as additions leave them, where a run of values follows each wide run. */
    for (size_t i = 0, sound = rng_below(rng, 4); sound && i + 2 < len; i++) {
        if ((runs[i] & 0xc0) != 0x40) continue;
        i += 2;
        runs[i] |= 0x80;
    }
    unsigned all = UINT32_MAX;
    plain.skip_runs(runs, rng_below(rng, 4) ? rng_below(rng, len + 1) : len, &all);
    unsigned expected = UINT32_MAX - all + (unsigned)rng_below(rng, 3), left; /* near the end of a run */
    left = expected -= expected > 0;
    assert_int_equal(tested.skip_runs(runs, len, &left), plain.skip_runs(runs, len, &expected));
    assert_int_equal(left, expected);
}

static void compare_crc64(struct rng *rng) {
    size_t len = draw_len(rng);
    const uint8_t *bytes = draw_bytes(rng, 0, len);
    uint64_t before = rng_next(rng);
    assert_int_equal(tested.crc64(before, bytes, len), plain.crc64(before, bytes, len));
    assert_int_equal(tested.crc64(0, "123456789", 9), 0xe9c6d914c4b8d9ca);
}

static void compare_match_eight(struct rng *rng) {
    uint8_t *bytes = draw_bytes(rng, 0, 8), byte = (uint8_t)rng_next(rng) & 0x81;
    for (size_t i = 0; i < 8; i++)
        bytes[i] &= 0x81;
    assert_int_equal(match_eight(bytes, byte), match_eight_plain(bytes, byte));
}

struct comparison {
    void (*run)(struct rng *rng);
};

/* With each feature of this processor alone, which selects the versions that need it. */
static void compare_versions(void **state) {
    const struct comparison *comparison = *state;
    struct rng rng = test_rng();
    for (unsigned feature = 0; feature <= kernels_cpu_features(); feature = feature ? feature * 2 : 1) {
        if (feature & ~kernels_cpu_features()) continue;
        tested = kernels_for(feature);
        for (int round = test_rounds(1000); round > 0; round--)
            comparison->run(&rng);
    }
}

/* Bytes that repeat earlier ones, from near by and from beyond the window of LZF. */
static uint8_t *draw_repetitive(struct rng *rng, size_t len) {
    uint8_t *bytes = draw_bytes(rng, 1, len);
    for (size_t at = 1; at < len; at += rng_below(rng, 40)) {
        size_t distance = 1 + draw_len(rng) % at;
        for (size_t n = draw_len(rng) / 4; n > 0 && at < len; n--, at++)
            bytes[at] = bytes[at - distance];
    }
    return bytes;
}

/* liblzf, which Redis uses, reads what we write, and agrees with our decoder on sound and damaged input. */
static void lzf_agrees_with_its_library(void **state) {
    struct rng rng = test_rng();
    for (int round = test_rounds(2000); round > 0; round--) {
        uint8_t packed[2 * LEN_MAX], expected[LEN_MAX];
        unsigned len = 1 + (unsigned)draw_len(&rng);
        const uint8_t *bytes = draw_repetitive(&rng, len);
        unsigned size = (unsigned)lzf_encode(bytes, len, packed, sizeof(packed));
        assert_int_equal(lzf_decompress(packed, size, expected, len), len);
        assert_int_equal(memcmp(expected, bytes, len), 0);
        uint8_t *out = draw_output(&rng, size);
        size_t lacking = 1 + draw_len(&rng) % size;
        assert_int_equal(lzf_encode(bytes, len, out + lacking, size - lacking), 0);
        assert_int_equal(lzf_encode(bytes, len, out, size), size);
        assert_output(out, packed, size);

        if (len > 3 && rng_below(&rng, 2)) size = lzf_compress(bytes, len, packed, sizeof(packed));
        if (rng_below(&rng, 3) == 0) packed[rng_below(&rng, size)] = (uint8_t)rng_next(&rng);
        if (rng_below(&rng, 8) == 0) size -= (unsigned)rng_below(&rng, size);
        const uint8_t *in = memcpy(draw_bytes(&rng, 2, size), packed, size), *at = in;
        bool sound = lzf_decompress(packed, size, expected, len) == len;
        assert_int_equal(lzf_decode(in, size, draw_output(&rng, len), len), sound);
        if (!sound) continue;
        size_t filled = 0;
        out = draw_output(&rng, len);
        assert_true(lzf_decode_part(&at, in + rng_below(&rng, size), out, len, &filled));
        assert_true(lzf_decode_part(&at, in + size, out, len, &filled));
        assert_output(out, expected, len);
    }
}

static void the_best_versions_are_in_use(void **state) {
    struct kernels best = kernels_for(kernels_cpu_features());
    assert_ptr_equal(kernels.count_bits, best.count_bits);
    assert_int_equal(kernels.combine != plain.combine, (kernels_cpu_features() & CPU_VECTORS) != 0);
    assert_int_equal(kernels.crc64 != plain.crc64, (kernels_cpu_features() & CPU_CARRYLESS) != 0);
}

static int set_up(void **state) {
    printf("features of this processor: %#x\n", kernels_cpu_features());
    plain = kernels_for(0);
    uint8_t *all = mmap(NULL, (2 * AREAS + 1) * AREA_BYTES, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (all == MAP_FAILED) return -1;
    for (size_t i = 0; i < AREAS; i++) {
        areas[i] = all + (2 * i + 1) * AREA_BYTES;
        if (mprotect(areas[i], AREA_BYTES, PROT_READ | PROT_WRITE) != 0) return -1;
    }
    return 0;
}

#define COMPARISON(kernel)                                                                                   \
    {                                                                                                        \
        .name = #kernel, .test_func = compare_versions, .initial_state = &(struct comparison) {              \
            compare_##kernel                                                                                 \
        }                                                                                                    \
    }

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_best_versions_are_in_use),
        COMPARISON(count_bits),
        COMPARISON(combine),
        COMPARISON(span),
        COMPARISON(find),
        COMPARISON(sift_integers),
        COMPARISON(raise_registers),
        COMPARISON(pack_registers),
        COMPARISON(count_registers),
        COMPARISON(skip_runs),
        COMPARISON(distances),
        COMPARISON(dot_codes),
        COMPARISON(dot_nibbles),
        COMPARISON(hamming),
        COMPARISON(crc64),
        COMPARISON(match_eight),
        cmocka_unit_test(lzf_agrees_with_its_library),
    };
    return cmocka_run_group_tests(tests, set_up, NULL);
}
