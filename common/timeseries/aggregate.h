/* Aggregators: each turns the samples of a bucket into one value. Samples may come in either order of time.
 */
#ifndef TORC_TIMESERIES_AGGREGATE_H
#define TORC_TIMESERIES_AGGREGATE_H

#include "common/base/slice.h"
#include <stdint.h>

struct ts_sample {
    int64_t time; /* never negative */
    double value;
};

/* Files store these numbers. */
enum ts_aggregator {
    TS_NO_AGGREGATOR,
    TS_MIN,
    TS_MAX,
    TS_SUM,
    TS_AVG,
    TS_COUNT,
    TS_FIRST,
    TS_LAST,
    TS_RANGE,
    TS_STD_P,
    TS_STD_S,
    TS_VAR_P,
    TS_VAR_S,
    TS_TWA, /* the time-weighted average */
    TS_COUNT_NAN,
    TS_COUNT_ALL,
    TS_AGGREGATORS
};

enum ts_aggregator ts_aggregator_named(struct slice name);
const char *ts_aggregator_name(enum ts_aggregator kind, bool in_capitals);

/* Sums of the distances from a value near the samples, which do not cancel as those of large values do. */
struct ts_spread {
    double origin, sum, squares;
};

/* It starts as zero, apart from its kind. */
struct ts_aggregate {
    uint8_t kind;
    bool is_mean;      /* avg: the sum would have overflowed, so `value` is the mean */
    bool has_previous; /* twa */
    uint64_t count;    /* of the samples that count for this kind */
    double value;      /* a sum, an area, the maximum, or a sample's value */
    double second;     /* the minimum, or the sum of squares */
    union {
        struct {
            int64_t begin;             /* twa: where the area begins */
            struct ts_sample previous; /* twa: where it ends so far */
        };
        struct ts_spread spread; /* variances; files do not hold it */
    };
};

static inline bool ts_is_variance(enum ts_aggregator kind) {
    return kind >= TS_STD_P && kind <= TS_VAR_S;
}

/* Sets the spread of a variance from its plain sums, with their loss of digits. Other kinds ignore it. */
void ts_aggregate_estimate_spread(struct ts_aggregate *a);
void ts_aggregate_add(struct ts_aggregate *a, struct ts_sample sample);
/* Of an empty bucket it is 0 for counts and sums, and otherwise NaN. */
double ts_aggregate_value(const struct ts_aggregate *a);

/* A twa reaches to an edge of its bucket if there is a sample beyond that edge. Call these before the first
 * sample and after the last one. Other kinds ignore them. */
void ts_aggregate_enter(struct ts_aggregate *a, struct ts_sample outside, int64_t edge);
void ts_aggregate_leave(struct ts_aggregate *a, struct ts_sample outside, int64_t edge);
double ts_interpolate(struct ts_sample a, struct ts_sample b, int64_t time);

/* Buckets of equal duration, one of which starts at `alignment`. */
struct ts_grid {
    int64_t duration, alignment;
};
struct ts_bucket {
    int64_t first, last; /* cut to the times that a sample can have */
};

static inline int64_t ts_time_plus(int64_t time, int64_t more) {
    return __builtin_add_overflow(time, more, &time) ? INT64_MAX : time;
}

static inline struct ts_bucket ts_bucket_of(struct ts_grid grid, int64_t time) {
    int64_t offset = (time - grid.alignment) % grid.duration;
    int64_t first = time - (offset < 0 ? offset + grid.duration : offset);
    return (struct ts_bucket){first < 0 ? 0 : first, ts_time_plus(first, grid.duration - 1)};
}

#endif
