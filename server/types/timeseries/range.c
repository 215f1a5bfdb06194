/* A reverse range is aggregated backwards, so that COUNT can end it early. A bucket is then entered at its
 * end. A sample that a filter drops is absent in every respect, also as a neighbour for twa. */
#include "server/types/timeseries/range.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include <math.h>
#include <stdlib.h>

#define RUN_MAX 128

/* --- visiting samples --- */

/* Gets a run of samples, which it may change. False ends the visit. */
typedef bool ts_visit(void *arg, struct ts_sample *samples, size_t count);

struct visit {
    int64_t from, to;
    bool reverse;
    ts_visit *visit;
    void *arg;
    size_t decoded;
};

static void reverse_run(struct ts_sample *run, size_t count) {
    for (size_t i = 0; i < count / 2; i++) {
        struct ts_sample early = run[i];
        run[i] = run[count - 1 - i];
        run[count - 1 - i] = early;
    }
}

static bool visit_run(struct visit *v, struct ts_sample *run, size_t count) {
    v->decoded += count;
    if (run[count - 1].time < v->from) return true;
    for (; run->time < v->from; count--)
        run++;
    while (count && run[count - 1].time > v->to)
        count--;
    if (v->reverse) reverse_run(run, count);
    return count == 0 || v->visit(v->arg, run, count);
}

static bool visit_chunk(struct visit *v, const struct ts_chunk *c) {
    struct ts_sample small[RUN_MAX];
    size_t room = v->reverse && c->count > RUN_MAX ? c->count : RUN_MAX;
    struct ts_sample *run = room > RUN_MAX ? mem_alloc(room * sizeof(*run)) : small;
    struct ts_position at = ts_chunk_start(c);
    run[0] = ts_sample_at(&at);
    size_t count = 1 + ts_chunk_read(c, &at, v->to, run + 1, room - 1);
    while (count && visit_run(v, run, count))
        count = ts_chunk_read(c, &at, v->to, run, room);
    if (run != small) mem_free(run);
    return count == 0;
}

/* Visits the retained samples between two times. Returns how many it has decoded. */
static size_t series_visit(const struct series *s, int64_t from, int64_t to, bool reverse, ts_visit *visit,
                           void *arg) {
    struct visit v = {num_clamp(from, series_oldest_time(s), INT64_MAX),
                      to < s->last.time ? to : s->last.time,
                      reverse,
                      visit,
                      arg,
                      0};
    if (s->chunk_count == 0 || v.from > v.to) return 0;
    if (v.from == s->last.time) { /* as for a reader that follows the series */
        visit(arg, (struct ts_sample[]){s->last}, 1);
        return 1;
    }
    size_t first = series_chunk_at(s, v.from), last = series_chunk_at(s, v.to);
    for (size_t i = 0; i <= last - first && visit_chunk(&v, s->chunks[reverse ? last - i : first + i]); i++) {
    }
    return v.decoded;
}

/* --- filtering --- */

/* The samples that a range sees, also beyond its ends. */
struct view {
    const struct series *series;
    const struct ts_range *range;
    const struct ts_sample *open; /* later than the stored ones, or NULL */
};

struct filtering {
    const struct ts_range *range;
    ts_visit *visit;
    void *arg;
    bool goes_on;
};

int ts_compare_times(const void *a, const void *b) {
    return (*(const int64_t *)a > *(const int64_t *)b) - (*(const int64_t *)a < *(const int64_t *)b);
}

static size_t filter(const struct ts_range *range, struct ts_sample *samples, size_t count) {
    size_t kept = 0, times = range->times.len / sizeof(int64_t);
    for (size_t i = 0; i < count; i++) {
        if (range->by_value && !(samples[i].value >= range->min && samples[i].value <= range->max)) continue;
        if (times && !bsearch(&samples[i].time, range->times.ptr, times, sizeof(int64_t), ts_compare_times))
            continue;
        samples[kept++] = samples[i];
    }
    return kept;
}

static bool filter_run(void *filtering, struct ts_sample *samples, size_t count) {
    struct filtering *f = filtering;
    if (f->range->by_value || f->range->times.len) count = filter(f->range, samples, count);
    f->goes_on = count == 0 || f->visit(f->arg, samples, count);
    return f->goes_on;
}

static size_t view_visit(const struct view *v, int64_t from, int64_t to, bool reverse, ts_visit *visit,
                         void *arg) {
    struct filtering f = {v->range, visit, arg, true};
    if (v->range->times.len) {
        const int64_t *times = (const int64_t *)(const void *)v->range->times.ptr;
        from = num_clamp(from, times[0], INT64_MAX);
        to = num_clamp(to, -1, times[v->range->times.len / sizeof(*times) - 1]);
    }
    bool takes_open = v->open && v->open->time >= from && v->open->time <= to;
    if (takes_open && reverse && !filter_run(&f, (struct ts_sample[]){*v->open}, 1)) return 0;
    size_t decoded = series_visit(v->series, from, to, reverse, filter_run, &f);
    if (takes_open && !reverse && f.goes_on) filter_run(&f, (struct ts_sample[]){*v->open}, 1);
    return decoded;
}

static bool take_number(void *found, struct ts_sample *samples, size_t count) {
    for (size_t i = 0; i < count; i++) {
        if (isnan(samples[i].value)) continue;
        *(struct ts_sample *)found = samples[i];
        return false;
    }
    return true;
}

static struct ts_sample neighbour(const struct view *v, int64_t time, bool before) {
    struct ts_sample found = {0, NAN};
    if (before)
        view_visit(v, 0, time - 1, true, take_number, &found);
    else if (time < INT64_MAX)
        view_visit(v, time + 1, INT64_MAX, false, take_number, &found);
    return found;
}

struct ts_sample series_neighbour(const struct series *s, int64_t time, bool before) {
    static const struct ts_range unfiltered;
    return neighbour(&(struct view){s, &unfiltered, NULL}, time, before);
}

/* --- buckets --- */

static bool add_run(void *aggregate, struct ts_sample *samples, size_t count) {
    struct ts_aggregate a = *(struct ts_aggregate *)aggregate; /* a copy stays in registers */
    for (size_t i = 0; i < count; i++)
        ts_aggregate_add(&a, samples[i]);
    *(struct ts_aggregate *)aggregate = a;
    return true;
}

void series_aggregate(const struct series *s, int64_t from, int64_t to, struct ts_aggregate *a) {
    series_visit(s, from, to, false, add_run, a);
}

struct latest_numbers {
    uint64_t missing;
    int64_t since;
};

static bool count_back(void *arg, struct ts_sample *samples, size_t count) {
    struct latest_numbers *n = arg;
    for (size_t i = 0; i < count && n->missing; i++) {
        n->missing -= !isnan(samples[i].value);
        n->since = samples[i].time;
    }
    return n->missing != 0;
}

/* A new rule has seen only the latest samples of its bucket. */
void series_restore_spread(const struct series *s, struct ts_rule *rule) {
    struct ts_aggregate *a = &rule->state, again = {.kind = a->kind};
    if (!ts_is_variance(a->kind) || a->count == 0) return;
    struct series uncut = *s;
    uncut.settings.retention_ms = 0;
    struct latest_numbers numbers = {.missing = a->count};
    series_visit(&uncut, rule->open.first, rule->open.last, true, count_back, &numbers);
    if (numbers.missing == 0) series_aggregate(&uncut, numbers.since, rule->open.last, &again);
    if (again.count == a->count && again.value == a->value)
        a->spread = again.spread;
    else
        ts_aggregate_estimate_spread(a);
}

struct reading {
    struct view view;
    const struct ts_range *range;
    struct ts_rows *rows;
    uint64_t rows_left, empty_buckets;
    bool reverse, has_twa, looks_ahead, looks_outside;
    struct ts_bucket bucket;
    int64_t time;            /* of the latest sample */
    double carried;          /* its value, or that of the latest one that is a number */
    struct ts_sample behind; /* twa: the latest number, which may be outside the range */
    struct ts_sample ahead;  /* the first number behind the current run of NaN */
    bool knows_ahead;
    struct ts_aggregate *columns;
};

static void put_rows(struct reading *r, const void *rows, size_t count) {
    size_t each = ts_row_bytes(&r->range->shape);
    if (count > r->rows_left) count = r->rows_left;
    if (r->rows->bytes) buf_append(r->rows->bytes, rows, count * each);
    for (size_t i = 0; !r->rows->bytes && i < count; i++)
        ts_reply_row(r->rows->reply, (struct slice){(const char *)rows + i * each, each});
    r->rows->count += count;
    r->rows_left -= count;
}

/* Where the visit enters the bucket, or leaves it. */
static int64_t edge(const struct reading *r, bool entering) {
    return num_clamp(entering != r->reverse ? r->bucket.first : ts_time_plus(r->bucket.last, 1),
                     r->range->from, r->range->to);
}

static uint8_t kind_in_visit(const struct reading *r, uint8_t kind) {
    return !r->reverse ? kind : kind == TS_FIRST ? TS_LAST : kind == TS_LAST ? TS_FIRST : kind;
}

static void open_bucket(struct reading *r, int64_t time) {
    r->bucket = ts_bucket_of(r->range->grid, time);
    for (size_t i = 0; i < r->range->shape.column_count; i++) {
        r->columns[i] = (struct ts_aggregate){.kind = kind_in_visit(r, r->range->shape.columns[i])};
        if (r->has_twa) ts_aggregate_enter(&r->columns[i], r->behind, edge(r, true));
    }
}

/* The `last` of an empty bucket repeats the previous number. */
static double column_value(struct reading *r, struct ts_aggregate *a, struct ts_sample ahead) {
    if (a->count == 0 && a->kind == kind_in_visit(r, TS_LAST))
        return !r->reverse                                        ? r->carried
               : r->looks_outside || ahead.time >= r->range->from ? ahead.value
                                                                  : NAN;
    if (a->kind != TS_TWA) return ts_aggregate_value(a);
    if (a->count == 0)
        return (ts_interpolate(r->behind, ahead, edge(r, true)) +
                ts_interpolate(r->behind, ahead, edge(r, false))) /
               2;
    r->behind = a->previous;
    ts_aggregate_leave(a, ahead, edge(r, false));
    return ts_aggregate_value(a);
}

static void close_bucket(struct reading *r, struct ts_sample ahead) {
    struct {
        int64_t time;
        double values[TS_COLUMNS_MAX];
    } row;
    bool is_wanted = r->range->with_empty;
    row.time = ts_time_plus(r->bucket.first, r->range->shift_ms);
    for (size_t i = 0; i < r->range->shape.column_count; i++) {
        row.values[i] = column_value(r, &r->columns[i], ahead);
        is_wanted |= r->columns[i].count != 0;
    }
    if (is_wanted) put_rows(r, &row, 1);
}

static bool is_inside(struct ts_bucket bucket, int64_t time) {
    return time >= bucket.first && time <= bucket.last;
}

/* Closes buckets until the one with `time` is open. */
static void advance(struct reading *r, int64_t time, struct ts_sample ahead) {
    if (r->range->with_empty) {
        uint64_t gap = (uint64_t)(llabs(time - (r->reverse ? r->bucket.first : r->bucket.last)) /
                                  r->range->grid.duration);
        if (gap) r->empty_buckets += gap - 1 < r->rows_left ? gap - 1 : r->rows_left;
        if (r->empty_buckets > TS_EMPTY_BUCKETS_MAX) r->rows_left = 0;
    }
    while (r->rows_left && !is_inside(r->bucket, time)) {
        close_bucket(r, ahead);
        open_bucket(r, !r->range->with_empty ? time : r->reverse ? r->bucket.first - 1 : r->bucket.last + 1);
    }
}

/* With EMPTY, buckets are also reported at the ends of the range, where they lie between two samples. */
static bool reaches_the_end(const struct reading *r, struct ts_sample outside) {
    return r->range->with_empty && !isnan(outside.value);
}

static void begin_buckets(struct reading *r, int64_t time) {
    int64_t start = r->reverse ? r->range->to : r->range->from;
    if (r->looks_outside) r->behind = neighbour(&r->view, time, !r->reverse);
    r->carried = r->behind.value;
    open_bucket(r, r->looks_outside && reaches_the_end(r, neighbour(&r->view, start, !r->reverse)) ? start
                                                                                                   : time);
}

static void end_buckets(struct reading *r) {
    struct ts_sample ahead =
        r->looks_outside ? neighbour(&r->view, r->time, r->reverse) : (struct ts_sample){0, NAN};
    int64_t end = r->reverse ? r->range->from : r->range->to;
    bool goes_on = r->looks_outside && reaches_the_end(r, neighbour(&r->view, end, r->reverse));
    if (r->bucket.first < 0) {
        begin_buckets(r, r->time);
        if (!goes_on || isnan(r->behind.value)) return;
    }
    if (goes_on) advance(r, end, ahead);
    close_bucket(r, ahead);
}

/* A run of NaN is searched once, not for each of its buckets. */
static struct ts_sample next_number(struct reading *r, struct ts_sample next) {
    if (!r->looks_ahead || !isnan(next.value)) return next;
    if (!r->knows_ahead || (!isnan(r->ahead.value) && (r->ahead.time < next.time) != r->reverse))
        r->ahead = neighbour(&r->view, next.time, r->reverse);
    r->knows_ahead = true;
    return r->ahead;
}

static void aggregate_run(struct reading *r, struct ts_sample *samples, size_t count) {
    if (r->bucket.first < 0) begin_buckets(r, samples->time);
    for (size_t at = 0, end = 0; at < count && r->rows_left; at = end) {
        struct ts_sample next = samples[at];
        if (!is_inside(r->bucket, next.time)) advance(r, next.time, next_number(r, next));
        for (; end < count && is_inside(r->bucket, samples[end].time); end++)
            if (!isnan(samples[end].value)) r->carried = samples[end].value;
        for (size_t i = 0; i < r->range->shape.column_count; i++)
            add_run(&r->columns[i], samples + at, end - at);
    }
    r->time = samples[count - 1].time;
}

/* --- ranges --- */

static bool take_run(void *reading, struct ts_sample *samples, size_t count) {
    struct reading *r = reading;
    if (r->range->shape.column_count)
        aggregate_run(r, samples, count);
    else
        put_rows(r, samples, count);
    return r->rows_left != 0;
}

bool series_range(const struct series *s, const struct ts_range *range, const struct ts_sample *open,
                  struct ts_rows *rows) {
    struct ts_aggregate columns[TS_COLUMNS_MAX];
    if (open && s->chunk_count && open->time <= s->last.time) open = NULL;
    struct reading r = {.view = {s, range, open},
                        .range = range,
                        .rows = rows,
                        .rows_left = range->shape.limit,
                        .reverse = range->shape.reverse,
                        .has_twa = memchr(range->shape.columns, TS_TWA, range->shape.column_count),
                        .bucket = TS_NO_BUCKET,
                        .time = range->shape.reverse ? range->to : range->from,
                        .carried = NAN,
                        .behind.value = NAN,
                        .columns = columns};
    r.looks_outside = r.has_twa || range->with_empty;
    r.looks_ahead =
        r.has_twa || (r.reverse && memchr(range->shape.columns, TS_LAST, range->shape.column_count));
    if (range->from > range->to) return true;
    rows->decoded_samples = view_visit(&r.view, range->from, range->to, r.reverse, take_run, &r);
    if (range->shape.column_count && r.rows_left) end_buckets(&r);
    return r.empty_buckets <= TS_EMPTY_BUCKETS_MAX;
}
