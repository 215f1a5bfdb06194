/* The series are sorted by group and key. Those of one group then become a heap, ordered by the time of their
 * next row, from which the reducer takes one time after the other. */
#include "common/timeseries/results.h"
#include "common/base/num.h"
#include <math.h>
#include <stdlib.h>

struct found {
    struct slice group, key, labels, rows;
    size_t order;
};

/* --- rows and labels --- */

/* RESP2 has the value as a simple string: plainly from 1 to 2^53, and otherwise like "2.5E-2". */
static size_t format_value(char *out, double value, int proto) {
    char digits[NUM_DOUBLE_CHARS_MAX], *at = out;
    size_t len = num_format_double(out, value);
    bool is_plain = fabs(value) >= 1 && fabs(value) < 0x1p53;
    if (proto == 3 || value == 0 || (is_plain && !memchr(out, 'e', len))) return len;
    if (!isfinite(value))
        return (size_t)(stpcpy(out, isnan(value) ? "NaN" : value > 0 ? "Infinity" : "-Infinity") - out);

    out[len] = 0;
    const char *end = strchrnul(out, 'e'), *point = out + strcspn(out, ".e"),
               *first = out + strspn(out, "-0.");
    long exponent = (*end ? strtol(end + 1, NULL, 10) : 0) + (point - first) - (point > first), count = 0;
    long before_point = is_plain ? exponent + 1 : 1;
    memset(digits, '0', sizeof(digits));
    for (; first < end; first++)
        if (*first != '.') digits[count++] = *first;
    while (count > 1 && digits[count - 1] == '0')
        count--;
    at += value < 0;
    for (long i = 0; i < count || i < before_point; i++) {
        if (i == before_point) *at++ = '.';
        *at++ = digits[i];
    }
    if (is_plain) return (size_t)(at - out);
    *at++ = 'E';
    return (size_t)(at - out) + num_format_int64(at, exponent);
}

void ts_reply_row(struct resp_writer *w, struct slice row) {
    int64_t time;
    resp_array(w, row.len / sizeof(double));
    if (row.len == 0) return;
    memcpy(&time, row.ptr, sizeof(time));
    resp_int(w, time);
    for (size_t at = sizeof(time); at < row.len; at += sizeof(double)) {
        double value;
        memcpy(&value, row.ptr + at, sizeof(value));
        if (w->end - w->pos < NUM_DOUBLE_CHARS_MAX + 3) resp_writer_grow(w, NUM_DOUBLE_CHARS_MAX + 3);
        *w->pos++ = w->proto == 3 ? ',' : '+';
        w->pos = mempcpy(w->pos + format_value(w->pos, value, w->proto), "\r\n", 2);
    }
}

void ts_reply_rows(struct resp_writer *w, struct slice rows, size_t row_bytes) {
    resp_array(w, rows.len / row_bytes);
    for (size_t at = 0; at < rows.len; at += row_bytes)
        ts_reply_row(w, (struct slice){rows.ptr + at, row_bytes});
}

void ts_reply_table(struct resp_writer *w, size_t count) {
    (w->proto == 3 ? resp_map : resp_array)(w, count);
}

void ts_reply_name(struct resp_writer *w, struct slice name, size_t fields) {
    if (w->proto == 2) resp_array(w, 1 + fields);
    resp_bulk_slice(w, name);
    if (w->proto == 3 && fields > 1) resp_array(w, fields);
}

void ts_reply_labels(struct resp_writer *w, struct slice labels) {
    ts_reply_table(w, ts_texts_count(labels) / 2);
    TS_LABELS_FOR(name, value, labels) {
        ts_reply_name(w, name, 1);
        resp_bulk_slice(w, value);
    }
}

/* SELECTED_LABELS ignores case, unlike filters. */
static void reply_selected(struct resp_writer *w, struct slice labels, struct slice wanted) {
    TS_LABELS_FOR(name, value, labels) {
        if (name.len != wanted.len || strncasecmp(name.ptr, wanted.ptr, name.len) != 0) continue;
        ts_reply_name(w, name, 1);
        resp_bulk_slice(w, value);
        return;
    }
    ts_reply_name(w, wanted, 1);
    resp_null(w);
}

static void reply_wanted_labels(const struct ts_results *r, struct resp_writer *w, struct slice labels) {
    if (r->shape.with_labels) {
        ts_reply_labels(w, labels);
        return;
    }
    ts_reply_table(w, ts_texts_count(r->selected));
    for (struct slice name, rest = r->selected; ts_texts_next(&rest, &name);)
        reply_selected(w, labels, name);
}

static void reply_titled_array(struct resp_writer *w, const char *title, size_t count) {
    resp_map(w, 1);
    resp_bulk_cstr(w, title);
    resp_array(w, count);
}

/* --- collecting --- */

static struct found *series_of(const struct ts_results *r) {
    return (struct found *)(void *)r->series.ptr;
}

static size_t count_of(const struct ts_results *r) {
    return r->series.len / sizeof(struct found);
}

static bool is_valid(const struct ts_shape *shape) {
    for (size_t i = 0; i < TS_COLUMNS_MAX; i++)
        if (shape->columns[i] >= TS_AGGREGATORS) return false;
    return shape->reducer < TS_AGGREGATORS && shape->reducer != TS_TWA &&
           shape->column_count <= (shape->reducer ? 1 : TS_COLUMNS_MAX);
}

bool ts_results_add(struct ts_results *r, struct slice bytes) {
    struct slice shape;
    if (!ts_texts_next(&bytes, &shape) || shape.len != sizeof(r->shape)) return false;
    if (r->series.len && memcmp(&r->shape, shape.ptr, shape.len) != 0) return false;
    memcpy(&r->shape, shape.ptr, shape.len);
    if (!is_valid(&r->shape) || !ts_texts_next(&bytes, &r->selected) ||
        !ts_texts_next(&bytes, &r->group_label))
        return false;
    while (bytes.len) {
        struct found f = {0};
        if (!ts_texts_next(&bytes, &f.key) || !ts_texts_next(&bytes, &f.labels) ||
            !ts_texts_next(&bytes, &f.rows) || f.rows.len % ts_row_bytes(&r->shape))
            return false;
        if (r->shape.reducer) f.group = ts_label(f.labels, r->group_label);
        if (!r->shape.reducer || f.group.len) buf_append(&r->series, &f, sizeof(f));
    }
    return true;
}

static int by_group_and_key(const void *left, const void *right) {
    const struct found *a = left, *b = right;
    int order = slice_cmp(a->group, b->group);
    return order ? order : slice_cmp(a->key, b->key);
}

/* A series that matches several values of a list was found once for each. Returns the length of the reply. */
static size_t put_in_order(struct ts_results *r) {
    struct found *all = series_of(r);
    size_t sorted = 1, kept = 0, groups = 0;
    while (sorted < count_of(r) && by_group_and_key(&all[sorted - 1], &all[sorted]) <= 0)
        sorted++;
    if (sorted < count_of(r)) qsort(all, count_of(r), sizeof(*all), by_group_and_key);
    for (size_t i = 0; i < count_of(r); i++) {
        if (kept && slice_eq(all[i].key, all[kept - 1].key)) continue;
        groups += kept == 0 || !slice_eq(all[i].group, all[kept - 1].group);
        all[i].order = i;
        all[kept++] = all[i];
    }
    r->series.len = kept * sizeof(*all);
    return r->shape.reducer ? groups : kept;
}

static void begin_rows(struct ts_results *r, struct resp_writer *w, struct slice rows) {
    resp_array(w, rows.len / ts_row_bytes(&r->shape));
    r->unwritten = rows;
}

/* --- groups --- */

static struct ts_sample next_sample(const struct found *f) {
    struct ts_sample sample;
    memcpy(&sample, f->rows.ptr, sizeof(sample));
    return sample;
}

/* Series without further rows sink to the bottom. */
static bool comes_first(const struct ts_results *r, const struct found *a, const struct found *b) {
    if (a->rows.len == 0 || b->rows.len == 0) return a->rows.len != 0;
    int64_t time = next_sample(a).time, other = next_sample(b).time;
    return time == other ? a->order < b->order : (time < other) == !r->shape.reverse;
}

static void sift_down(struct ts_results *r, size_t at) {
    struct found *heap = series_of(r) + r->heap_first, sinking = heap[at];
    for (size_t child; (child = 2 * at + 1) < r->heap_count; at = child) {
        child += child + 1 < r->heap_count && comes_first(r, &heap[child + 1], &heap[child]);
        if (!comes_first(r, &heap[child], &sinking)) break;
        heap[at] = heap[child];
    }
    heap[at] = sinking;
}

static void reply_group_head(const struct ts_results *r, struct resp_writer *w, const struct found *members) {
    struct slice reducer = slice_of(ts_aggregator_name(r->shape.reducer, false));
    struct buf text = {0}, labels = {0};
    buf_append_slice(&text, r->group_label);
    buf_append_char(&text, '=');
    buf_append_slice(&text, members->group);
    ts_reply_name(w, buf_slice(&text), w->proto == 3 ? 4 : 2);
    buf_clear(&text);
    for (size_t i = 0; i < r->heap_count; i++) {
        if (i) buf_append_char(&text, ',');
        buf_append_slice(&text, members[i].key);
    }
    const struct slice texts[] = {r->group_label, members->group,      SLICE("__reducer__"),
                                  reducer,        SLICE("__source__"), buf_slice(&text)};
    for (int i = 0; i < (w->proto == 3 && r->shape.with_labels ? 2 : 6); i++)
        ts_texts_put(&labels, texts[i]);
    reply_wanted_labels(r, w, buf_slice(&labels));
    buf_deinit(&text);
    buf_deinit(&labels);
    if (w->proto == 2) return;
    reply_titled_array(w, "reducers", 1);
    resp_bulk_slice(w, reducer);
    reply_titled_array(w, "sources", r->heap_count);
    for (size_t i = 0; i < r->heap_count; i++)
        resp_bulk_slice(w, members[i].key);
}

/* This and the following functions return how many rows their work is worth. */
static size_t begin_group(struct ts_results *r, struct resp_writer *w) {
    const struct found *all = series_of(r);
    r->heap_first = r->next;
    while (r->next < count_of(r) && slice_eq(all[r->next].group, all[r->heap_first].group))
        r->next++;
    r->heap_count = r->next - r->heap_first;
    reply_group_head(r, w, all + r->heap_first);
    for (size_t i = r->heap_count / 2; i-- > 0;)
        sift_down(r, i);
    buf_clear(&r->reduced);
    return r->heap_count;
}

static size_t reduce_next_time(struct ts_results *r, struct resp_writer *w) {
    struct found *top = series_of(r) + r->heap_first;
    size_t taken = 0, rows = r->reduced.len / sizeof(struct ts_sample);
    if (top->rows.len == 0 || rows == r->shape.limit) {
        begin_rows(r, w, buf_slice(&r->reduced));
        r->heap_count = 0;
        return 1;
    }
    struct ts_aggregate reducer = {.kind = r->shape.reducer};
    struct ts_sample row = next_sample(top);
    for (; top->rows.len && next_sample(top).time == row.time; taken++) {
        ts_aggregate_add(&reducer, next_sample(top));
        top->rows = (struct slice){top->rows.ptr + sizeof(row), top->rows.len - sizeof(row)};
        sift_down(r, 0);
    }
    row.value = reducer.count == 0 && reducer.kind == TS_SUM ? NAN : ts_aggregate_value(&reducer);
    buf_append(&r->reduced, &row, sizeof(row));
    return taken;
}

/* --- the reply --- */

static size_t reply_series(struct ts_results *r, struct resp_writer *w) {
    const struct found *f = series_of(r) + r->next++;
    if (r->shape.form == TS_FORM_KEYS) {
        resp_bulk_slice(w, f->key);
        return 1;
    }
    bool names_columns = w->proto == 3 && r->shape.form == TS_FORM_RANGES;
    ts_reply_name(w, f->key, 2 + names_columns);
    reply_wanted_labels(r, w, f->labels);
    if (names_columns) reply_titled_array(w, "aggregators", r->shape.column_count);
    for (size_t i = 0; names_columns && i < r->shape.column_count; i++)
        resp_bulk_cstr(w, ts_aggregator_name(r->shape.columns[i], false));
    if (r->shape.form == TS_FORM_LATEST)
        ts_reply_row(w, f->rows);
    else
        begin_rows(r, w, f->rows);
    return 1 + f->labels.len / sizeof(struct ts_sample);
}

static size_t reply_next_row(struct ts_results *r, struct resp_writer *w) {
    size_t bytes = ts_row_bytes(&r->shape);
    ts_reply_row(w, (struct slice){r->unwritten.ptr, bytes});
    r->unwritten = (struct slice){r->unwritten.ptr + bytes, r->unwritten.len - bytes};
    return bytes / sizeof(struct ts_sample);
}

bool ts_results_reply(struct ts_results *r, struct resp_writer *w, size_t rows) {
    if (!r->has_begun) (r->shape.form == TS_FORM_KEYS ? resp_set : ts_reply_table)(w, put_in_order(r));
    r->has_begun = true;
    for (size_t done = 0; r->unwritten.len || r->heap_count || r->next < count_of(r);) {
        if (done >= rows) return false;
        done += r->unwritten.len   ? reply_next_row(r, w)
                : r->heap_count    ? reduce_next_time(r, w)
                : r->shape.reducer ? begin_group(r, w)
                                   : reply_series(r, w);
    }
    return true;
}

void ts_results_deinit(struct ts_results *r) {
    buf_deinit(&r->series);
    buf_deinit(&r->reduced);
}
