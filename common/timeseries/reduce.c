/* See reduce.h. */
#include "common/timeseries/reduce.h"
#include <math.h>

static_assert(sizeof(struct ts_cell) == 90, "its layout is part of the protocol");

/* --- sums --- */

#define DIGIT_BITS     32
#define FRACTION_BITS  52
#define LEAST_EXPONENT (-1074) /* of the lowest bit that a double can have, where place 0 begins */

static void raise_place(struct ts_sum *s, unsigned place) {
    if (place <= s->place) return;
    for (unsigned i = 3, shift = place - s->place; i-- > 0;)
        s->digits[i] = i >= shift ? s->digits[i - shift] : 0;
    s->place = (uint8_t)place;
}

static void merge_sums(struct ts_sum *s, const struct ts_sum *other) {
    raise_place(s, other->place);
    for (int shift = s->place - other->place, i = shift; i < 3; i++)
        s->digits[i] += other->digits[i - shift];
    s->infinities |= other->infinities;
}

static void add_to_sum(struct ts_sum *s, double value) {
    if (isinf(value)) {
        s->infinities |= value > 0 ? 1 : 2;
        return;
    }
    uint64_t bits, one = (uint64_t)1 << FRACTION_BITS, sign = value < 0 ? UINT64_MAX : 1;
    memcpy(&bits, &value, sizeof(bits));
    unsigned exponent = bits >> FRACTION_BITS & 0x7ff, lowest = exponent ? exponent - 1 : 0;
    unsigned place = (lowest + FRACTION_BITS) / DIGIT_BITS;
    __uint128_t digits = (__uint128_t)(bits % one + (exponent ? one : 0))
                         << (lowest + 2 * DIGIT_BITS - place * DIGIT_BITS);
    raise_place(s, place);
    for (unsigned i = s->place - place; i < 3; i++, digits <<= DIGIT_BITS)
        s->digits[i] += sign * (uint32_t)(digits >> 2 * DIGIT_BITS);
}

static __int128_t total_of(const struct ts_sum *s) {
    __uint128_t total = 0;
    for (int i = 0; i < 3; i++)
        total = (total << DIGIT_BITS) + (__uint128_t)(int64_t)s->digits[i];
    return (__int128_t)total;
}

static int exponent_of(const struct ts_sum *s) {
    return (s->place - 2) * DIGIT_BITS + LEAST_EXPONENT;
}

/* It divides before it scales, so a mean does not overflow. */
static double quotient(const struct ts_sum *s, uint32_t divisor) {
    if (s->infinities) return s->infinities == 1 ? INFINITY : s->infinities == 2 ? -INFINITY : NAN;
    return ldexp((double)total_of(s) / divisor, exponent_of(s));
}

/* As a multiple of 2^unit, modulo 2^128. */
static __uint128_t in_units(const struct ts_sum *s, int unit) {
    int shift = exponent_of(s) - unit;
    if (shift <= -128 || shift >= 128) return 0;
    return shift < 0 ? (__uint128_t)(total_of(s) >> -shift) : (__uint128_t)total_of(s) << shift;
}

/* --- cells --- */

static bool needs_extremes(enum ts_aggregator reducer) {
    return reducer == TS_MIN || reducer == TS_MAX || reducer == TS_RANGE;
}

static bool needs_sum(enum ts_aggregator reducer) {
    return reducer == TS_SUM || reducer == TS_AVG || ts_is_variance(reducer);
}

size_t ts_cell_bytes(enum ts_aggregator reducer) {
    if (needs_extremes(reducer)) return offsetof(struct ts_cell, max) + sizeof(double);
    if (ts_is_variance(reducer)) return sizeof(struct ts_cell);
    return needs_sum(reducer) ? offsetof(struct ts_cell, squares) : offsetof(struct ts_cell, sum);
}

/* -0 counts as less than 0. */
static void widen(struct ts_cell *c, double min, double max) {
    if (c->count == 0 || min < c->min || (min == c->min && signbit(min))) c->min = min;
    if (c->count == 0 || max > c->max || (max == c->max && !signbit(max))) c->max = max;
}

void ts_cell_add(struct ts_cell *c, enum ts_aggregator reducer, double value) {
    if (isnan(value) ? reducer < TS_COUNT_NAN : reducer == TS_COUNT_NAN) return;
    if (needs_extremes(reducer)) widen(c, value, value);
    if (needs_sum(reducer)) add_to_sum(&c->sum, value);
    if (ts_is_variance(reducer)) {
        double square = value * value;
        add_to_sum(&c->squares, square);
        if (isfinite(square)) add_to_sum(&c->remainders, fma(value, value, -square));
    }
    c->count++;
}

void ts_cell_merge(struct ts_cell *c, enum ts_aggregator reducer, const struct ts_cell *other) {
    if (other->count == 0) return;
    if (needs_extremes(reducer)) widen(c, other->min, other->max);
    if (needs_sum(reducer)) merge_sums(&c->sum, &other->sum);
    if (ts_is_variance(reducer)) {
        merge_sums(&c->squares, &other->squares);
        merge_sums(&c->remainders, &other->remainders);
    }
    c->count += other->count;
}

/* Values close to their mean are multiples of half its last bit. In that unit the sums of their distances fit
 * in 128 bits, so the higher bits, which cancel, need not be computed. */
static void set_spread(struct ts_aggregate *a, const struct ts_cell *c) {
    a->second = quotient(&c->squares, 1);
    ts_aggregate_estimate_spread(a);
    bool is_close = a->spread.squares < a->second * 0x1p-16;
    if (!is_close || a->second < 0x1p-900 || a->second > 0x1p900) return;
    int unit = ilogb(a->spread.origin) - FRACTION_BITS - 1;
    __uint128_t mean = (__uint128_t)llrint(ldexp(a->spread.origin, -unit)), sum = in_units(&c->sum, unit);
    __uint128_t distances = sum - mean * c->count;
    __uint128_t squares = in_units(&c->squares, 2 * unit) + in_units(&c->remainders, 2 * unit);
    a->spread.sum = ldexp((double)(__int128_t)distances, unit);
    a->spread.squares = ldexp((double)(__int128_t)(squares - mean * (sum + distances)), 2 * unit);
}

double ts_cell_value(const struct ts_cell *c, enum ts_aggregator reducer) {
    struct ts_aggregate a = {.kind = (uint8_t)reducer, .count = c->count, .is_mean = reducer == TS_AVG};
    if (needs_extremes(reducer)) {
        a.value = c->max;
        a.second = c->min;
    } else if (needs_sum(reducer)) {
        if (c->count == 0) return NAN;
        a.value = quotient(&c->sum, a.is_mean ? c->count : 1);
        if (ts_is_variance(reducer)) set_spread(&a, c);
    }
    return ts_aggregate_value(&a);
}
