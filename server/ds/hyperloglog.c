/* The bytes, changing them, and the estimate.
 *
 *      "HYLL" │ encoding (1) │ unused (3) │ cached count (8, little endian) │ registers
 *
 * The highest bit of the cached count says that it does not hold.
 *
 * Dense (encoding 0): 16,384 registers of six bits, the first in the lowest bits of the first byte.
 * Sparse (encoding 1): runs of equal registers, which must add up to 16,384:
 *
 *      00nnnnnn            1 to 64 zeros
 *      01nnnnnn nnnnnnnn   1 to 16,384 zeros
 *      1vvvvvnn            1 to 4 registers of value 1 to 32
 *
 * (each number is stored less one). Raising a register cuts the run that it is in, then joins runs of one
 * value, looking at five of them from the one before on. This reproduces Redis's bytes after the same
 * additions, so that data files and DUMPs are equal; where a run could be written in several ways, the one
 * here is that way and no other.
 *
 * A register counts the zeros at the end of the rest of a 64-bit hash, whose lower 14 bits choose it. The
 * estimate from the histogram of registers is Otmar Ertl's ("New cardinality estimation algorithms for
 * HyperLogLog sketches", 2017, algorithm 6), which needs no correction tables. */
#include "server/ds/hyperloglog.h"
#include "common/base/murmur.h"
#include "common/base/panic.h"
#include "common/kernels/kernels.h"
#include <endian.h>
#include <math.h>

#define INDEX_BITS 14
#define VALUE_BITS (64 - INDEX_BITS)
#define VALUE_MAX  (VALUE_BITS + 1)
#define HASH_SEED  0xadc83b19u

#define ZERO_RUN_MAX  64
#define VALUE_RUN_MAX 4
#define JOIN_LOOKS    5

/* --- header --- */

bool hll_valid(struct slice bytes) {
    if (bytes.len < HLL_HEADER_BYTES || memcmp(bytes.ptr, "HYLL", 4) != 0) return false;
    return bytes.ptr[4] == 0 ? bytes.len == HLL_DENSE_BYTES : bytes.ptr[4] == 1;
}

static void init_header(char *out, char encoding) {
    memset(out, 0, HLL_HEADER_BYTES);
    memcpy(out, "HYLL", 4);
    out[4] = encoding;
}

static uint8_t *put_zeros(uint8_t *out, unsigned length) {
    if (length > ZERO_RUN_MAX) *out++ = (uint8_t)(0x40 | (length - 1) >> 8);
    *out++ = (uint8_t)(length - 1);
    return out;
}

void hll_init_sparse(char *out) {
    init_header(out, 1);
    put_zeros((uint8_t *)out + HLL_HEADER_BYTES, HLL_REGISTERS);
}

void hll_init_dense(char *out) {
    memset(out, 0, HLL_DENSE_BYTES);
    init_header(out, 0);
    hll_forget_count(out);
}

bool hll_cached_count(const char *hll, uint64_t *count) {
    *count = 0;
    for (int i = 7; i >= 0; i--)
        *count = *count << 8 | (uint8_t)hll[8 + i];
    return !(*count >> 63);
}

void hll_cache_count(char *hll, uint64_t count) {
    for (int i = 0; i < 8; i++)
        hll[8 + i] = (char)(count >> 8 * i);
}

void hll_forget_count(char *hll) {
    hll[15] = (char)((uint8_t)hll[15] | 0x80);
}

/* --- hashing --- */

struct hll_element hll_element_of(struct slice value) {
    uint64_t hash = murmur64(value, HASH_SEED);
    uint64_t rest = hash >> INDEX_BITS | (uint64_t)1 << VALUE_BITS; /* never all zeros */
    return (struct hll_element){hash & (HLL_REGISTERS - 1), 1 + (unsigned)__builtin_ctzll(rest)};
}

/* --- dense --- */

bool hll_dense_raise(char *hll, struct hll_element e) {
    /* Four registers fill three bytes, and two neighbouring bytes of those hold any one of them. */
    char *at = hll + HLL_HEADER_BYTES + e.index / 4 * 3 + e.index % 4 / 2;
    unsigned shift = e.index % 4 * 6 - e.index % 4 / 2 * 8;
    uint16_t pair;
    memcpy(&pair, at, sizeof(pair));
    unsigned bits = le16toh(pair), before = bits >> shift & 63;
    if (before >= e.value) return false;
    pair = htole16((uint16_t)(bits ^ (before ^ e.value) << shift));
    memcpy(at, &pair, sizeof(pair));
    return true;
}

void hll_dense_fill(char *hll, const uint8_t *registers) {
    kernels.pack_registers(hll + HLL_HEADER_BYTES, registers, HLL_REGISTERS);
}

/* --- sparse: reading --- */

static inline bool run_at(struct slice hll, size_t at, struct hll_run *run, size_t *bytes) {
    if (at >= hll.len) return false;
    uint8_t first = (uint8_t)hll.ptr[at];
    *bytes = 1;
    if (first & 0x80) {
        *run = (struct hll_run){(first >> 2 & 31) + 1u, (first & 3) + 1u, false};
    } else if (!(first & 0x40)) {
        *run = (struct hll_run){0, (first & 63) + 1u, false};
    } else {
        if (at + 1 >= hll.len) return false;
        *bytes = 2;
        *run = (struct hll_run){0, ((first & 63u) << 8 | (uint8_t)hll.ptr[at + 1]) + 1u, true};
    }
    return true;
}

bool hll_sparse_run(struct slice hll, size_t *at, struct hll_run *run) {
    size_t bytes;
    if (*at < HLL_HEADER_BYTES) *at = HLL_HEADER_BYTES;
    if (!run_at(hll, *at, run, &bytes)) return false;
    *at += bytes;
    return true;
}

/* Goes over all runs, which must add up and leave no byte over. */
#define EACH_RUN(hll, at, first, run)                                                                        \
    first = 0;                                                                                               \
    at = HLL_HEADER_BYTES;                                                                                   \
    for (size_t bytes; run_at(hll, at, &run, &bytes) && run.length <= HLL_REGISTERS - first;                 \
         first += run.length, at += bytes)

bool hll_sparse_to_dense(struct slice hll, char *out) {
    HLL_ALIGNED uint8_t registers[HLL_REGISTERS] = {0};
    bool sound = hll_merge_into(hll, registers);
    memcpy(out, hll.ptr, HLL_HEADER_BYTES);
    out[4] = 0;
    hll_dense_fill(out, registers);
    return sound;
}

/* The run before `place`, which lies behind `start`. A byte that does not look like the first of a wide run
 * ends a run, so the number of those that do tells whether the last byte is the second of one. */
static struct hll_place run_before(struct slice hll, size_t start, struct hll_place place) {
    size_t last = place.at - 1, from = last, bytes;
    while (from > start && (hll.ptr[from - 1] & 0xc0) == 0x40)
        from--;
    place.at = last - (last - from) % 2;
    struct hll_run run;
    bool whole = run_at(hll, place.at, &run, &bytes);
    must(whole);
    place.first -= run.length;
    return place;
}

/* --- sparse: changing --- */

static uint8_t value_byte(unsigned value, unsigned length) {
    return (uint8_t)(0x80 | (value - 1) << 2 | (length - 1));
}

static uint8_t *put_run(uint8_t *out, unsigned value, unsigned length) {
    if (length == 0) return out;
    if (value == 0) return put_zeros(out, length);
    *out++ = value_byte(value, length);
    return out;
}

enum hll_result hll_sparse_raise(struct slice hll, struct hll_element e, uint64_t bytes_max,
                                 struct hll_place *place, struct hll_patch *patch) {
    if (e.value > HLL_SPARSE_VALUE_MAX) return HLL_TOO_LARGE;
    if (place->at == 0) *place = (struct hll_place){HLL_HEADER_BYTES, 0};
    size_t start = place->at, bytes;
    unsigned into_run = e.index - place->first;
    struct hll_place here = {.at = start + kernels.skip_runs(hll.ptr + start, hll.len - start, &into_run)};
    here.first = e.index - into_run;
    struct hll_run run;
    if (!run_at(hll, here.at, &run, &bytes)) return HLL_DAMAGED;
    struct hll_place before = here.at > start ? run_before(hll, start, here) : here;
    if (before.at > start) *place = run_before(hll, start, before); /* joins may change `before` */
    if (run.value >= e.value) return HLL_UNCHANGED;

    uint8_t *out = patch->bytes;
    out = put_run(out, run.value, e.index - here.first);
    *out++ = value_byte(e.value, 1);
    out = put_run(out, run.value, here.first + run.length - 1 - e.index);
    patch->at = here.at;
    patch->removed = bytes;
    patch->count = (size_t)(out - patch->bytes);
    patch->join_at = before.at;
    bool grows = patch->count > bytes;
    return grows && hll.len + patch->count - bytes > bytes_max ? HLL_TOO_LARGE : HLL_CHANGED;
}

/* Joins neighbours of one value, where they fit one run. Returns the length. */
static size_t join_runs(uint8_t *hll, size_t len, size_t at) {
    for (int looks = JOIN_LOOKS; looks > 0 && at < len; looks--) {
        struct hll_run run, next;
        size_t bytes, next_bytes;
        if (!run_at((struct slice){(char *)hll, len}, at, &run, &bytes)) break;
        if (run.value && run_at((struct slice){(char *)hll, len}, at + 1, &next, &next_bytes) &&
            next.value == run.value && run.length + next.length <= VALUE_RUN_MAX) {
            hll[at] = value_byte(run.value, run.length + next.length);
            memmove(hll + at + 1, hll + at + 2, len - at - 2);
            len--;
        } else {
            at += bytes;
        }
    }
    return len;
}

size_t hll_sparse_apply(char *hll, size_t len, const struct hll_patch *patch) {
    size_t behind = patch->at + patch->removed;
    memmove(hll + patch->at + patch->count, hll + behind, len - behind);
    memcpy(hll + patch->at, patch->bytes, patch->count);
    return join_runs((uint8_t *)hll, len + patch->count - patch->removed, patch->join_at);
}

/* --- all registers --- */

bool hll_merge_into(struct slice hll, uint8_t *registers) {
    if (hll_is_dense(hll.ptr)) {
        kernels.raise_registers(registers, hll.ptr + HLL_HEADER_BYTES, HLL_REGISTERS);
        return true;
    }
    struct hll_run run;
    size_t at;
    unsigned first;
    EACH_RUN(hll, at, first, run) {
        for (unsigned i = first; run.value && i < first + run.length; i++)
            if (run.value > registers[i]) registers[i] = (uint8_t)run.value;
    }
    return first == HLL_REGISTERS && at == hll.len;
}

/* Sums a series until it changes no more. */
static double sigma(double x) {
    if (x == 1) return INFINITY;
    double sum = x, before, power = 1;
    do {
        x *= x;
        before = sum;
        sum += x * power;
        power += power;
    } while (sum != before);
    return sum;
}

static double tau(double x) {
    if (x == 0 || x == 1) return 0;
    double sum = 1 - x, before, power = 1;
    do {
        x = sqrt(x);
        before = sum;
        power *= 0.5;
        sum -= (1 - x) * (1 - x) * power;
    } while (sum != before);
    return sum / 3;
}

/* `count_of` says how many registers have each value. Values beyond VALUE_MAX are forged, and left out. */
static uint64_t estimate(const unsigned count_of[64]) {
    const double m = HLL_REGISTERS, alpha = 0.5 / M_LN2;
    double z = m * tau((m - count_of[VALUE_MAX]) / m);
    for (int value = VALUE_BITS; value >= 1; value--)
        z = 0.5 * (z + count_of[value]);
    z += m * sigma(count_of[0] / m);
    return (uint64_t)llround(alpha * m * m / z);
}

uint64_t hll_estimate_registers(const uint8_t *registers) {
    unsigned count_of[KERNEL_REGISTER_VALUES];
    kernels.count_registers(registers, HLL_REGISTERS, count_of);
    return estimate(count_of);
}

bool hll_estimate(struct slice hll, uint64_t *count) {
    if (hll_is_dense(hll.ptr)) {
        HLL_ALIGNED uint8_t registers[HLL_REGISTERS] = {0};
        hll_merge_into(hll, registers);
        *count = hll_estimate_registers(registers);
        return true;
    }
    unsigned count_of[64] = {0}, first;
    struct hll_run run;
    size_t at;
    EACH_RUN(hll, at, first, run) count_of[run.value] += run.length;
    if (first != HLL_REGISTERS || at != hll.len) return false;
    *count = estimate(count_of);
    return true;
}
