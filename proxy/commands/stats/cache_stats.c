/* One table gives each figure its INFO field and its metric. */
#include "proxy/commands/stats/cache_stats.h"
#include "common/metrics/prometheus.h"
#include <stdio.h>

#define COUNTER(field) true, offsetof(struct metrics_totals, stats.field)
#define GAUGE(field)   false, offsetof(struct metrics_totals, hot_cache.field)

static const struct figure {
    const char *name;
    bool is_counter;
    size_t offset; /* in struct metrics_totals */
    const char *help;
} figures[] = {
    {"threads", GAUGE(threads_on), "Threads whose hot-key cache is in use."},
    {"keys", GAUGE(keys), "Hot keys, counted once for each thread."},
    {"entries", GAUGE(entries), "Cached replies."},
    {"bytes", GAUGE(bytes), "Memory of the cached replies."},
    {"hits", COUNTER(cache_hits), "Reads that were answered from the cache."},
    {"misses", COUNTER(cache_fills), "Reads that the cache sent to a primary."},
    {"shared_misses", COUNTER(cache_joins), "Reads that waited for the reply to another read."},
    {"declined", COUNTER(cache_declined),
     "Reads of hot keys that were passed on, because caching them would not pay."},
    {"invalidations", COUNTER(cache_invalidations), "Times that a key's replies were dropped for a write."},
    {"evictions", COUNTER(cache_evictions), "Replies that were dropped for lack of room."},
    {"flushes", COUNTER(cache_flushes), "Times that a thread dropped all its replies."},
};

#define FIGURES (sizeof(figures) / sizeof(figures[0]))

static unsigned long long value_of(const struct metrics_totals *t, const struct figure *figure) {
    return *(const uint64_t *)(const void *)((const char *)t + figure->offset);
}

void cache_stats_write_info(const struct thread *thread, const struct metrics_totals *t, struct buf *out) {
    for (size_t i = 0; i < FIGURES; i++)
        buf_printf(out, "hot_cache_%s:%llu\r\n", figures[i].name, value_of(t, &figures[i]));
}

void cache_stats_write_metrics(const struct metrics_totals *t, struct buf *out) {
    for (size_t i = 0; i < FIGURES; i++) {
        const struct figure *figure = &figures[i];
        char name[64];
        snprintf(name, sizeof(name), "torc_proxy_hot_cache_%s%s", figure->name,
                 figure->is_counter ? "_total" : "");
        prometheus_single(out, name, figure->is_counter ? "counter" : "gauge", figure->help,
                          (double)value_of(t, figure));
    }
}
