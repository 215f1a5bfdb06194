/* A variance is computed twice. Plain sums of values and squares are what files hold of an open bucket, and
 * give the same last digits as Redis. Where they have cancelled, the spread gives the result. */
#include "common/timeseries/aggregate.h"
#include <math.h>
#include <stdlib.h>

#define PLAIN_ERROR_MAX 1e-8 /* as a share of the variance */

static const char *const names[TS_AGGREGATORS][2] = {
    {"", ""},           {"min", "MIN"},     {"max", "MAX"},           {"sum", "SUM"},
    {"avg", "AVG"},     {"count", "COUNT"}, {"first", "FIRST"},       {"last", "LAST"},
    {"range", "RANGE"}, {"std.p", "STD.P"}, {"std.s", "STD.S"},       {"var.p", "VAR.P"},
    {"var.s", "VAR.S"}, {"twa", "TWA"},     {"countnan", "COUNTNAN"}, {"countall", "COUNTALL"}};

enum ts_aggregator ts_aggregator_named(struct slice name) {
    for (enum ts_aggregator kind = TS_MIN; kind < TS_AGGREGATORS; kind++)
        if (slice_is(name, names[kind][0])) return kind;
    return TS_NO_AGGREGATOR;
}

const char *ts_aggregator_name(enum ts_aggregator kind, bool in_capitals) {
    return names[kind][in_capitals];
}

/* --- the time-weighted average --- */

double ts_interpolate(struct ts_sample a, struct ts_sample b, int64_t time) {
    struct ts_sample early = a.time < b.time ? a : b, late = a.time < b.time ? b : a;
    return early.value +
           (double)(time - early.time) * (late.value - early.value) / (double)(late.time - early.time);
}

static void extend_area(struct ts_aggregate *a, struct ts_sample to) {
    a->value += (a->previous.value + to.value) * (double)llabs(to.time - a->previous.time) / 2;
    a->previous = to;
}

static void begin_area(struct ts_aggregate *a, struct ts_sample first) {
    a->previous =
        a->has_previous ? (struct ts_sample){a->begin, ts_interpolate(a->previous, first, a->begin)} : first;
    a->begin = a->previous.time;
}

void ts_aggregate_enter(struct ts_aggregate *a, struct ts_sample outside, int64_t edge) {
    if (a->kind != TS_TWA) return;
    a->has_previous = !isnan(outside.value);
    a->previous = outside;
    a->begin = edge;
}

void ts_aggregate_leave(struct ts_aggregate *a, struct ts_sample outside, int64_t edge) {
    if (a->kind == TS_TWA && a->count && !isnan(outside.value) && edge != a->previous.time)
        extend_area(a, (struct ts_sample){edge, ts_interpolate(a->previous, outside, edge)});
}

/* --- all kinds --- */

static void add_to_mean(struct ts_aggregate *a, double value) {
    long double earlier = a->value / (long double)a->count * (long double)(a->is_mean ? a->count - 1 : 1);
    a->value = (double)(earlier + value / (long double)a->count);
    a->is_mean = true;
}

void ts_aggregate_add(struct ts_aggregate *a, struct ts_sample sample) {
    double value = sample.value;
    if (isnan(value) ? a->kind < TS_COUNT_NAN : a->kind == TS_COUNT_NAN) return;
    bool is_first = a->count++ == 0;
    switch (a->kind) {
    case TS_MIN:
    case TS_MAX:
    case TS_RANGE:
        if (is_first || value > a->value) a->value = value;
        if (is_first || value < a->second) a->second = value;
        break;
    case TS_FIRST:
    case TS_LAST:
        if (is_first || a->kind == TS_LAST) a->value = value;
        break;
    case TS_AVG:
        if (a->is_mean || isinf(a->value + value))
            add_to_mean(a, value);
        else
            a->value += value;
        break;
    case TS_TWA:
        if (is_first) begin_area(a, sample);
        extend_area(a, sample);
        break;
    case TS_STD_P ... TS_VAR_S:
        if (is_first) a->spread = (struct ts_spread){.origin = value};
        a->value += value;
        a->second += value * value;
        value -= a->spread.origin;
        a->spread.sum += value;
        a->spread.squares += value * value;
        break;
    default: a->value += value;
    }
}

/* Rounding can make the difference negative. */
static double variance_of_sums(double sum, double squares, double count) {
    double mean = sum / count, of_all = (squares - 2 * sum * sum / count + mean * mean * count) / count;
    return count == 1 || of_all < 0 ? 0 : of_all;
}

void ts_aggregate_estimate_spread(struct ts_aggregate *a) {
    double count = (double)a->count;
    if (ts_is_variance(a->kind) && a->count)
        a->spread =
            (struct ts_spread){a->value / count, 0, variance_of_sums(a->value, a->second, count) * count};
}

static double variance(const struct ts_aggregate *a) {
    if (a->count == 1) return 0;
    double count = (double)a->count, plain = variance_of_sums(a->value, a->second, count);
    double of_all = variance_of_sums(a->spread.sum, a->spread.squares, count);
    if (fabs(plain - of_all) <= of_all * PLAIN_ERROR_MAX) of_all = plain;
    return a->kind == TS_STD_P || a->kind == TS_VAR_P ? of_all : of_all * count / (count - 1);
}

double ts_aggregate_value(const struct ts_aggregate *a) {
    if (a->kind == TS_COUNT || a->kind >= TS_COUNT_NAN) return (double)a->count;
    if (a->count == 0) return a->kind == TS_SUM ? 0 : NAN;
    switch (a->kind) {
    case TS_MIN: return a->second;
    case TS_RANGE: return a->value - a->second;
    case TS_AVG: return a->is_mean ? a->value : a->value / (double)a->count;
    case TS_STD_P:
    case TS_STD_S: return sqrt(variance(a));
    case TS_VAR_P:
    case TS_VAR_S: return variance(a);
    case TS_TWA:
        return a->previous.time == a->begin ? a->previous.value
                                            : a->value / (double)llabs(a->previous.time - a->begin);
    default: return a->value;
    }
}
