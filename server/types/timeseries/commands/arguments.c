/* The error texts, and the order in which mistakes are found, are those of Redis. */
#include "server/types/timeseries/commands/arguments.h"
#include "common/base/num.h"
#include "server/commands/support/copied.h"
#include <stdlib.h>

bool ts_fail(struct call *call, const char *text) {
    resp_errorf(call->reply, "ERR TSDB: %s", text);
    return false;
}

bool ts_check_key(struct call *call, const struct entry *e) {
    if (e == NULL) return ts_fail(call, "the key does not exist");
    if (entry_type(e) != VALUE_TIMESERIES) resp_error(call->reply, "ERR " ERR_WRONG_TYPE);
    return entry_type(e) == VALUE_TIMESERIES;
}

int ts_find_word(const struct call *call, int first, const char *word) {
    for (int at = first; at < call->argc; at++)
        if (slice_is(call->argv[at], word)) return at;
    return 0;
}

static bool parse_integer(const struct call *call, int at, int64_t *out) {
    return at < call->argc && num_parse_int64(call->argv[at].ptr, call->argv[at].len, out);
}

static bool parse_double(const struct call *call, int at, double *out) {
    return at < call->argc && num_parse_double(call->argv[at].ptr, call->argv[at].len, out);
}

bool ts_parse_natural(const struct call *call, int at, int64_t *out) {
    return parse_integer(call, at, out) && *out >= 0;
}

/* --- settings --- */

static bool parse_choice(struct slice word, const struct conf_choice *choices, int *out) {
    while (choices->name && !slice_is(word, choices->name))
        choices++;
    if (choices->name) *out = choices->value;
    return choices->name != NULL;
}

static const struct option {
    const char *name;
    const char *spelling; /* behind LABELS; NULL: any */
    int value_count;
    const struct conf_choice *choices; /* NULL: the values are numbers */
} options[] = {
    {"retention", "RETENTION", 1, NULL},
    {"chunk_size", "CHUNK_SIZE", 1, NULL},
    {"timestamp", "TIMESTAMP", 1, NULL},
    {"ignore", "IGNORE", 2, NULL},
    {"compressed", "COMPRESSED", 0, NULL},
    {"uncompressed", "UNCOMPRESSED", 0, NULL},
    {"encoding", "ENCODING", 1, ts_encoding_choices},
    {"duplicate_policy", NULL, 1, ts_duplicates_choices},
    {"on_duplicate", NULL, 1, ts_duplicates_choices},
    {0},
};

/* The number of words of the option that stands in the place of a label's name, or 0. */
static int option_words(const struct call *call, int at) {
    const struct option *o = options;
    while (o->name && !slice_is(call->argv[at], o->name))
        o++;
    if (!o->name || at + o->value_count >= call->argc ||
        (o->spelling && !slice_eq(call->argv[at], slice_of(o->spelling))))
        return 0;
    for (int i = at + 1; i <= at + o->value_count; i++)
        if (o->choices ? !parse_choice(call->argv[i], o->choices, &(int){0})
                       : !parse_double(call, i, &(double){0}))
            return 0;
    return 1 + o->value_count;
}

int ts_find_option(const struct call *call, int first, const char *word) {
    int at = ts_find_word(call, first, word), labels = at ? ts_find_word(call, first, "labels") : 0;
    if (labels == 0 || at < labels || call_is_copied(call)) return at;
    for (at = labels + 1; at < call->argc;) {
        int count = option_words(call, at);
        if (count && slice_is(call->argv[at], word)) return at;
        at += count ? count : 2;
    }
    return 0;
}

bool ts_has_label_like_option(const struct call *call, int first) {
    for (const struct option *o = options; o->name; o++)
        if (ts_find_word(call, first, o->name) != ts_find_option(call, first, o->name)) return true;
    return false;
}

bool ts_parse_duplicates(struct call *call, int first, const char *word, int *policy) {
    int at = ts_find_option(call, first, word);
    if (at + 1 == call->argc) return ts_fail(call, "Couldn't parse DUPLICATE_POLICY");
    return at == 0 || parse_choice(call->argv[at + 1], ts_duplicates_choices, policy) ||
           ts_fail(call, "Unknown DUPLICATE_POLICY");
}

static bool parse_labels(struct call *call, int at, struct buf *labels) {
    for (; at && at + 2 < call->argc; at += 2) {
        struct slice name = call->argv[at + 1], value = call->argv[at + 2];
        if (name.len == 0 || value.len == 0 || labels->len + name.len + value.len > INT32_MAX ||
            memchr(value.ptr, '(', value.len) || memchr(value.ptr, ')', value.len) ||
            memchr(value.ptr, ',', value.len))
            return ts_fail(call, "Couldn't parse LABELS");
        ts_texts_put(labels, name);
        ts_texts_put(labels, value);
    }
    return true;
}

static bool parse_chunks(struct call *call, int first, struct ts_settings *settings) {
    int64_t bytes = settings->chunk_bytes;
    int at = ts_find_option(call, first, "chunk_size");
    if (at && !parse_integer(call, at + 1, &bytes)) return ts_fail(call, "Couldn't parse CHUNK_SIZE");
    if (at && (bytes < TS_CHUNK_BYTES_MIN || bytes > TS_CHUNK_BYTES_MAX || bytes % 8))
        return call_fail(call, "ERR " TS_CHUNK_BYTES_ERROR);
    settings->chunk_bytes = (int)bytes;
    at = ts_find_option(call, first, "encoding");
    if (at + 1 == call->argc) return call_fail_arity(call);
    if (at)
        return parse_choice(call->argv[at + 1], ts_encoding_choices, &settings->uncompressed) ||
               ts_fail(call, "unknown ENCODING parameter");
    if (ts_find_option(call, first, "compressed")) settings->uncompressed = false;
    if (ts_find_option(call, first, "uncompressed")) settings->uncompressed = true;
    return true;
}

bool ts_parse_settings(struct call *call, int first, struct ts_settings *settings, struct buf *labels) {
    if (!parse_labels(call, ts_find_word(call, first, "labels"), labels)) return false;
    int at = ts_find_option(call, first, "retention");
    if (at && !ts_parse_natural(call, at + 1, &settings->retention_ms)) {
        resp_errorf(call->reply, "%sTSDB: Couldn't parse RETENTION",
                    settings->retention_ms < 0 ? "" : "ERR ");
        return false;
    }
    if (!parse_chunks(call, first, settings) ||
        !ts_parse_duplicates(call, first, "duplicate_policy", &settings->duplicates))
        return false;
    if ((at = ts_find_option(call, first, "ignore")) == 0) return true;
    if (!parse_integer(call, at + 1, &settings->ignore_ms) ||
        !parse_double(call, at + 2, &settings->ignore_difference))
        return ts_fail(call, "Couldn't parse IGNORE");
    return (settings->ignore_ms >= 0 && settings->ignore_difference >= 0) ||
           ts_fail(call, "IGNORE arguments cannot be negative");
}

/* --- ranges --- */

bool ts_parse_aggregators(struct call *call, struct slice list, struct ts_shape *shape) {
    for (size_t start = 0, end = 0; end <= list.len; end++) {
        if (end < list.len && list.ptr[end] != ',') continue;
        if (end == start && list.len) return ts_fail(call, "Empty aggregation type in list");
        if (shape->column_count == TS_COLUMNS_MAX) return ts_fail(call, "Too many aggregation types");
        enum ts_aggregator kind = ts_aggregator_named((struct slice){list.ptr + start, end - start});
        if (kind == TS_NO_AGGREGATOR) return ts_fail(call, "Unknown aggregation type");
        shape->columns[shape->column_count++] = (uint8_t)kind;
        start = end + 1;
    }
    return true;
}

bool ts_parse_aggregation(struct call *call, int at, struct ts_range *range) {
    if (!parse_integer(call, at + 2, &range->grid.duration))
        return ts_fail(call, "Couldn't parse AGGREGATION");
    if (!ts_parse_aggregators(call, call->argv[at + 1], &range->shape)) return false;
    return range->grid.duration > 0 || ts_fail(call, "bucketDuration must be greater than zero");
}

static bool is_either(struct slice word, const char *name, const char *sign) {
    return slice_is(word, name) || slice_is(word, sign);
}

static bool parse_buckets(struct call *call, int first, struct ts_range *range) {
    int at = ts_find_word(call, first, "aggregation");
    if (at == 0) return true;
    if (!ts_parse_aggregation(call, at, range)) return false;
    int empty = ts_find_word(call, first, "empty"), shift = ts_find_word(call, first, "buckettimestamp");
    if (empty && empty != at + 3 && empty != at + 5)
        return ts_fail(call, "EMPTY must follow the bucket's duration, or BUCKETTIMESTAMP's value");
    range->with_empty = empty;
    if (shift == 0) return true;
    if (shift != at + 3 && shift != at + 4)
        return ts_fail(call, "BUCKETTIMESTAMP must follow the bucket's duration, or EMPTY");
    if (shift + 1 == call->argc) return call_fail_arity(call);
    struct slice word = call->argv[shift + 1];
    if (is_either(word, "end", "+"))
        range->shift_ms = range->grid.duration;
    else if (is_either(word, "mid", "~"))
        range->shift_ms = range->grid.duration / 2;
    else if (!is_either(word, "start", "-"))
        return ts_fail(call, "unknown BUCKETTIMESTAMP parameter");
    return true;
}

static bool parse_alignment(struct call *call, int first, struct ts_range *range) {
    int at = ts_find_word(call, first, "align");
    if (at == 0) return true;
    if (at + 1 == call->argc) return call_fail_arity(call);
    bool at_start = is_either(call->argv[at + 1], "start", "-"),
         at_end = is_either(call->argv[at + 1], "end", "+");
    range->grid.alignment = at_start ? range->from : range->to;
    if (!at_start && !at_end && !ts_parse_natural(call, at + 1, &range->grid.alignment))
        return ts_fail(call, "unknown ALIGN parameter");
    if (range->shape.column_count == 0)
        return ts_fail(call, "ALIGN parameter can only be used with AGGREGATION");
    if (at_start && slice_is(call->argv[first - 2], "-"))
        return ts_fail(call, "start alignment can only be used with explicit start timestamp");
    if (at_end && slice_is(call->argv[first - 1], "+"))
        return ts_fail(call, "end alignment can only be used with explicit end timestamp");
    return true;
}

static bool parse_count(struct call *call, int first, struct ts_range *range) {
    int64_t count = INT64_MAX;
    int at = ts_find_word(call, first, "count");
    while (at && is_either(call->argv[at - 1], "aggregation", "reduce"))
        at = ts_find_word(call, at + 1, "count");
    if (at + 1 == call->argc) return ts_fail(call, "COUNT argument is missing");
    if (at && !parse_integer(call, at + 1, &count)) return ts_fail(call, "Couldn't parse COUNT");
    range->shape.limit = (uint64_t)count;
    return count > 0 || ts_fail(call, "Invalid COUNT value");
}

static bool parse_filters(struct call *call, int first, struct ts_range *range) {
    int at = ts_find_word(call, first, "filter_by_value");
    range->by_value = at;
    if (at && at + 2 >= call->argc) return ts_fail(call, "FILTER_BY_VALUE one or more arguments are missing");
    if (at && !parse_double(call, at + 1, &range->min)) return ts_fail(call, "Couldn't parse MIN");
    if (at && !parse_double(call, at + 2, &range->max)) return ts_fail(call, "Couldn't parse MAX");
    if ((at = ts_find_word(call, first, "filter_by_ts")) == 0) return true;
    for (int64_t time; ts_parse_natural(call, ++at, &time);)
        buf_append(&range->times, &time, sizeof(time));
    if (range->times.len == 0) return ts_fail(call, "FILTER_BY_TS one or more arguments are missing");
    qsort(range->times.ptr, range->times.len / sizeof(int64_t), sizeof(int64_t), ts_compare_times);
    return true;
}

bool ts_parse_range(struct call *call, int first, struct ts_range *range) {
    range->to = INT64_MAX;
    if (!slice_is(call->argv[first], "-") && !ts_parse_natural(call, first, &range->from))
        return ts_fail(call, "wrong fromTimestamp");
    if (!slice_is(call->argv[first + 1], "+") && !ts_parse_natural(call, first + 1, &range->to))
        return ts_fail(call, "wrong toTimestamp");
    first += 2;
    range->latest = ts_find_word(call, first, "latest");
    return parse_count(call, first, range) && parse_buckets(call, first, range) &&
           parse_alignment(call, first, range) && parse_filters(call, first, range);
}
