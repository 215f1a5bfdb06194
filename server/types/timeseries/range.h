/* Reading a range of time:   chunks ─► samples ─► filters ─► buckets ─► rows (common/timeseries/results.h) */
#ifndef TORC_TYPES_TIMESERIES_RANGE_H
#define TORC_TYPES_TIMESERIES_RANGE_H

#include "common/timeseries/results.h"
#include "server/types/timeseries/series.h"

#define TS_EMPTY_BUCKETS_MAX 1000000 /* in the rows of one series */
#define TS_EMPTY_BUCKETS_ERROR                                                                               \
    "ERR TSDB: EMPTY would report more than 1000000 empty buckets. Use COUNT, a shorter range or longer "    \
    "buckets"

/* Adds the retained samples between two times to `a`. */
void series_aggregate(const struct series *s, int64_t from, int64_t to, struct ts_aggregate *a);
/* After loading: computes the spread of a variance from the samples, or estimates it if some are gone. */
void series_restore_spread(const struct series *s, struct ts_rule *rule);
/* The nearest sample before or after `time` that is a number. Its value is NaN if there is none. */
struct ts_sample series_neighbour(const struct series *s, int64_t time, bool before);

struct ts_range {
    struct ts_shape shape;
    int64_t from, to;
    bool latest, with_empty, by_value;
    double min, max;
    struct buf times; /* owned; of FILTER_BY_TS, as sorted int64_t */
    struct ts_grid grid;
    int64_t shift_ms; /* from a bucket's start to the time that is reported */
};
int ts_compare_times(const void *a, const void *b);

struct ts_rows {
    struct buf *bytes; /* takes the rows; if it is NULL, the reply does */
    struct resp_writer *reply;
    size_t count, decoded_samples;
};

/* `open` is a sample to take behind the stored ones, or NULL. False: there are too many empty buckets. */
bool series_range(const struct series *s, const struct ts_range *range, const struct ts_sample *open,
                  struct ts_rows *rows);

#endif
