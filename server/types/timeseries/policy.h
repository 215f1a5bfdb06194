/* The settings of a series, and the options that give them to a new one. */
#ifndef TORC_TYPES_TIMESERIES_POLICY_H
#define TORC_TYPES_TIMESERIES_POLICY_H

#include "common/conf/conf.h"
#include "common/timeseries/aggregate.h"

#define TS_CHUNK_BYTES_MIN   48
#define TS_CHUNK_BYTES_MAX   1048576
#define TS_CHUNK_BYTES_ERROR "TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]"
#define TS_RULES_MAX         1024 /* of one series */
#define TS_PLAIN_SAMPLES_MAX                                                                                 \
    (TS_CHUNK_BYTES_MAX / 8) /* in an uncompressed chunk, which may exceed its size */

/* What happens to a second sample with the same time. Files store these numbers. */
enum ts_duplicates {
    TS_DUPLICATES_DEFAULT, /* only in series from older files: the option decides */
    TS_DUPLICATES_BLOCK,
    TS_DUPLICATES_LAST,
    TS_DUPLICATES_FIRST,
    TS_DUPLICATES_MIN,
    TS_DUPLICATES_MAX,
    TS_DUPLICATES_SUM,
};

/* Both are in the order of their values. */
extern const struct conf_choice ts_duplicates_choices[], ts_encoding_choices[];

struct ts_settings {
    int64_t retention_ms; /* 0: for ever */
    int64_t ignore_ms;    /* a sample that is this close to the last one in time and in value is dropped */
    double ignore_difference;
    int chunk_bytes, uncompressed;
    int duplicates; /* enum ts_duplicates */
};

struct ts_options {
    struct ts_settings settings;
    char *compaction_policy;
};
void ts_options_register(void *options, struct conf *conf);

/* One rule of ts-compaction-policy: aggregator:duration:retention[:alignment]. Semicolons separate them. */
struct ts_default_rule {
    enum ts_aggregator aggregator;
    struct ts_grid grid;
    int64_t retention_ms;
};
/* Reads the next rule. At the end or at a mistake it returns false, and leaves *policy there. */
bool ts_policy_next(const char **policy, struct ts_default_rule *rule);

#endif
