/* See pace.h. The sort partitions in place, as quicksort does, until a part is short enough for qsort_r. */
#include "server/ds/pace.h"

#define COPY_BYTES   ((size_t)32 << 10)
#define SORT_AT_ONCE 128
#define DEPTH_MAX    96 /* only an order that was made to defeat the pivots gets so deep */

thread_local struct pacer *pacer_here;

void *pace_copy(void *to, const void *from, size_t bytes) {
    size_t at = 0;
    for (; pace_is_on() && bytes - at > COPY_BYTES; at += COPY_BYTES) {
        memcpy((char *)to + at, (const char *)from + at, COPY_BYTES);
        pace_bytes(COPY_BYTES);
    }
    memcpy((char *)to + at, (const char *)from + at, bytes - at);
    return to;
}

void *pace_grow(void *ptr, size_t used_bytes, size_t bytes) {
    if (!pace_is_on() || used_bytes <= COPY_BYTES) return mem_realloc(ptr, bytes);
    void *grown = pace_copy(mem_alloc(bytes), ptr, used_bytes);
    mem_free(ptr);
    return grown;
}

/* --- sorting --- */

struct order {
    size_t size;
    pace_compare *compare;
    void *arg;
};

static inline bool is_before(struct order o, const char *a, const char *b) {
    pace(1);
    return o.compare(a, b, o.arg) < 0;
}

static inline void swap(struct order o, char *a, char *b) {
    for (size_t at = 0; at < o.size; at += sizeof(uint64_t)) {
        uint64_t x, y;
        memcpy(&x, a + at, sizeof(x));
        memcpy(&y, b + at, sizeof(y));
        memcpy(a + at, &y, sizeof(y));
        memcpy(b + at, &x, sizeof(x));
    }
}

static char *median(struct order o, char *a, char *b, char *c) {
    bool ascends = is_before(o, a, b);
    if (ascends == is_before(o, b, c)) return b;
    return ascends == is_before(o, a, c) ? c : a;
}

/* Returns the index at which the pivot ends up. */
static size_t partition(struct order o, char *items, size_t count) {
    size_t step = count / 9 * o.size;
    char *low = items + o.size, *high = items + (count - 1) * o.size, *medians[3];
    for (size_t i = 0; i < 3; i++)
        medians[i] = median(o, items + i * step, items + (i + 3) * step, items + (i + 6) * step);
    swap(o, items, median(o, medians[0], medians[1], medians[2]));
    for (;; low += o.size, high -= o.size) {
        while (low <= high && is_before(o, low, items))
            low += o.size;
        while (low <= high && is_before(o, items, high))
            high -= o.size;
        if (low >= high) break;
        swap(o, low, high);
    }
    swap(o, items, high);
    return (size_t)(high - items) / o.size;
}

static void sort(struct order o, char *items, size_t count, int depth) {
    while (count > SORT_AT_ONCE && depth++ < DEPTH_MAX) {
        size_t pivot = partition(o, items, count);
        sort(o, items, pivot, depth);
        items += (pivot + 1) * o.size;
        count -= pivot + 1;
    }
    qsort_r(items, count, o.size, o.compare, o.arg);
    pace(count);
}

static bool is_sorted(struct order o, const char *items, size_t count) {
    for (size_t i = 1; i < count; i++, items += o.size)
        if (!is_before(o, items, items + o.size)) return false;
    return true;
}

void pace_sort(void *items, size_t count, size_t size, pace_compare *compare, void *arg) {
    struct order o = {size, compare, arg};
    must(size % sizeof(uint64_t) == 0);
    if (!is_sorted(o, items, count)) sort(o, items, count, pace_is_on() ? 0 : DEPTH_MAX);
}
