/* See moments.h. Sets have few ranges, so each change makes a new array. */
#include "common/backup/moments.h"
#include "common/base/mem.h"
#include "common/base/split.h"
#include "common/base/split_number.h"
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define MOMENTS_FOR(range, m)                                                                                \
    for (const struct moment_range *range = (m)->ranges; range && range < (m)->ranges + (m)->count; range++)

void moments_deinit(struct moments *m) {
    mem_free(m->ranges);
    *m = (struct moments){0};
}

/* The caller appends ranges in ascending order. */
static void append(struct moments *m, int64_t first, int64_t last) {
    if (first > last) return;
    if (m->count && m->ranges[m->count - 1].last + 1 == first) {
        m->ranges[m->count - 1].last = last;
        return;
    }
    m->ranges = mem_realloc(m->ranges, (m->count + 1) * sizeof(*m->ranges));
    m->ranges[m->count++] = (struct moment_range){first, last};
}

static void assign(struct moments *m, int64_t first, int64_t last, bool has_them) {
    struct moments next = {0};
    if (first > last) return;
    MOMENTS_FOR(r, m) append(&next, r->first, MIN(r->last, first - 1));
    if (has_them) append(&next, first, last);
    MOMENTS_FOR(r, m) append(&next, MAX(r->first, last + 1), r->last);
    moments_deinit(m);
    *m = next;
}

void moments_add(struct moments *m, int64_t first, int64_t last) {
    assign(m, first, last, true);
}

void moments_remove(struct moments *m, int64_t first, int64_t last) {
    assign(m, first, last, false);
}

void moments_add_all(struct moments *m, const struct moments *more) {
    MOMENTS_FOR(r, more) moments_add(m, r->first, r->last);
}

void moments_intersect(struct moments *m, const struct moments *other) {
    int64_t gap = 0;
    MOMENTS_FOR(r, other) {
        moments_remove(m, gap, r->first - 1);
        gap = r->last + 1;
    }
    moments_remove(m, gap, MOMENT_LAST);
}

int64_t moments_before(const struct moments *m, int64_t moment) {
    int64_t found = -1;
    MOMENTS_FOR(r, m) {
        if (r->first <= moment) found = MIN(r->last, moment);
    }
    return found;
}

int64_t moments_after(const struct moments *m, int64_t moment) {
    MOMENTS_FOR(r, m) {
        if (r->last >= moment) return MAX(r->first, moment);
    }
    return -1;
}

int64_t moments_unbroken_since(const struct moments *m) {
    return moments_have(m, MOMENT_LAST) ? m->ranges[m->count - 1].first : MOMENT_LAST;
}

void moments_print(const struct moments *m, struct buf *out) {
    MOMENTS_FOR(r, m) {
        buf_printf(out, "%s%" PRId64 "-", r == m->ranges ? "" : " ", r->first);
        if (r->last != MOMENT_LAST) buf_printf(out, "%" PRId64, r->last);
    }
}

void moments_parse(struct moments *m, struct slice text) {
    for (uint64_t first; slice_take_number(&text, '-', &first) && first <= MOMENT_LAST;) {
        struct slice end = slice_take_until(&text, ' ');
        uint64_t last = MOMENT_LAST;
        if (end.len && (!num_parse_uint64(end.ptr, end.len, &last) || last > MOMENT_LAST)) return;
        moments_add(m, (int64_t)first, (int64_t)last);
    }
}

/* --- spans --- */

static const struct unit {
    char letter;
    int64_t seconds;
} units[] = {{'d', 86400}, {'h', 3600}, {'m', 60}, {'s', 1}, {0}};

bool span_parse(struct slice text, int64_t *seconds) {
    int64_t sum = 0;
    if (text.len == 0) return false;
    for (const struct unit *unit = units; unit->letter; unit++) {
        uint64_t number = 0;
        if (!slice_take_number(&text, unit->letter, &number)) continue;
        if (number > SPAN_MAX_S) return false;
        sum += (int64_t)number * unit->seconds;
    }
    if (text.len || sum > SPAN_MAX_S) return false;
    *seconds = sum;
    return true;
}

int64_t span_seconds(const char *text) {
    int64_t seconds = 0;
    return text && span_parse(slice_of(text), &seconds) ? seconds : 0;
}

struct span_text span_text(int64_t seconds) {
    struct span_text span = {"0s"};
    size_t len = 0;
    for (const struct unit *unit = units; unit->letter; unit++) {
        if (seconds < unit->seconds) continue;
        len += (size_t)snprintf(span.text + len, sizeof(span.text) - len, "%" PRId64 "%c",
                                seconds / unit->seconds, unit->letter);
        seconds %= unit->seconds;
    }
    return span;
}
