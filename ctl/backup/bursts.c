/* A burst is a run of seconds with far higher counts than usual. A backup of its first second lacks all later
 * writes, so that second must not be too early:
 *
 *                       ┌────┐       a rise within a run begins a new burst
 *            ┌──────────┘    │
 *      ──────┘               └──── */
#include "ctl/backup/bursts.h"
#include "common/base/mem.h"
#include <sys/param.h>

#define USUAL_S      600 /* the usual count is the median of so many earlier seconds */
#define RECENT_S     10
#define BUSY_FACTOR  2  /* each second of a burst has more than this multiple of the usual count */
#define BURST_FACTOR 10 /* and the whole burst has at least this multiple */

struct series {
    const struct burst *seconds;
    size_t count;
    uint64_t *usual; /* the usual count for each of `seconds` */
};

static int by_size(const void *one, const void *other) {
    uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;
    return (a > b) - (a < b);
}

/* At the start of the history, later seconds stand in for the earlier ones. */
static uint64_t median_at(const struct series *s, size_t i, const struct moments *all) {
    int64_t first_s = MAX(all->ranges[0].first, s->seconds[i].at_s - USUAL_S + 1);
    uint64_t counts[USUAL_S];
    size_t len = 0;
    while (i && s->seconds[i - 1].at_s >= first_s)
        i--;
    for (int64_t at_s = first_s; at_s < first_s + USUAL_S; at_s++)
        if (moments_have(all, at_s))
            counts[len++] = i < s->count && s->seconds[i].at_s == at_s ? s->seconds[i++].count : 0;
    must(len > 0);
    qsort(counts, len, sizeof(*counts), by_size);
    return counts[(len - 1) / 2];
}

static bool follows_directly(const struct series *s, size_t i) {
    return i > 0 && s->seconds[i - 1].at_s == s->seconds[i].at_s - 1;
}

/* A burst starts in the middle of a second, where its first part may be too small to stand out. That second
 * belongs to the burst if its count is above that of each recent second. */
static bool starts_earlier(const struct series *s, size_t i) {
    if (!follows_directly(s, i)) return false;
    const struct burst *start = &s->seconds[i - 1];
    for (size_t k = i - 1; k-- > 0 && s->seconds[k].at_s >= start->at_s - RECENT_S;)
        if (s->seconds[k].count >= start->count) return false;
    return true;
}

/* Returns the index behind the run that begins at `first`. Its first second may be partial, and so sets no
 * level. */
static size_t end_of_run(const struct series *s, size_t first) {
    uint64_t sum = 0;
    size_t end = first;
    for (; end < s->count && (end == first || follows_directly(s, end)); end++) {
        uint64_t count = s->seconds[end].count;
        if (count <= BUSY_FACTOR * s->usual[end]) break;
        if (sum && count > BUSY_FACTOR * sum / (end - first - 1)) return end - starts_earlier(s, end);
        if (end > first) sum += count;
    }
    return end;
}

size_t bursts_find(struct burst *seconds, size_t count, const struct moments *all, uint64_t usual_min) {
    struct series s = {seconds, count, mem_alloc((count + 1) * sizeof(*s.usual))};
    struct burst *found = mem_alloc((count + 1) * sizeof(*found));
    size_t found_count = 0, taken = 0; /* the index behind the latest burst */
    for (size_t i = 0; i < count; i++) {
        uint64_t median = median_at(&s, i, all);
        s.usual[i] = MAX(median, usual_min);
    }
    for (size_t first = 0, end; first < count; first = MAX(end, first + 1)) {
        end = end_of_run(&s, first);
        uint64_t sum = 0;
        for (size_t i = first; i < end; i++)
            sum += seconds[i].count;
        if (sum == 0 || sum < BURST_FACTOR * s.usual[first]) continue;
        if (first > taken && starts_earlier(&s, first)) sum += seconds[--first].count;
        found[found_count++] = (struct burst){seconds[first].at_s, (int64_t)(end - first), sum};
        taken = end;
    }
    memcpy(seconds, found, found_count * sizeof(*found));
    mem_free(found);
    mem_free(s.usual);
    return found_count;
}
