/* One table gives each figure its INFO field and its metric. */
#include "proxy/commands/stats/cache_stats.h"
#include "common/metrics/prometheus.h"
#include <stdio.h>

#define COUNTER(field)  true, offsetof(struct metrics_totals, stats.field)
#define GAUGE(field)    false, offsetof(struct metrics_totals, hot_cache.field)
#define REGIONAL(field) false, offsetof(struct metrics_totals, regional.field)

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
    {0},
};

static const struct figure regional_figures[] = {
    {"keys", REGIONAL(keys), "Regional keys that the proxy holds."},
    {"bytes", REGIONAL(bytes), "Memory of the regional keys."},
    {"unsettled_keys", REGIONAL(unsettled_keys),
     "Regional keys with changes that their owners have not confirmed."},
    {"lag_ms", REGIONAL(lag_ms), "Age of the oldest change that its owner has not confirmed."},
    {"answers", COUNTER(regional_answers), "Requests that the proxy answered from regional keys."},
    {"offline_answers", COUNTER(regional_offline_answers),
     "Answers without a recent value, because the owner was silent."},
    {"waits", COUNTER(regional_waits), "Requests that waited for a settlement."},
    {"passed", COUNTER(regional_passed), "Requests with regional keys that went to a server."},
    {"no_room", COUNTER(regional_no_room), "Times that a key or field did not fit into regional-memory."},
    {"batches", COUNTER(regional_batches), "Batches that an owner has answered."},
    {"retries", COUNTER(regional_retries), "Batches that got an error or no reply."},
    {"expired", COUNTER(regional_expired), "Counters that expired with increments that were not sent yet."},
    {"lost", COUNTER(regional_lost), "Changes that an owner rejected, or never confirmed."},
    {0},
};

static unsigned long long value_of(const struct metrics_totals *t, const struct figure *figure) {
    return *(const uint64_t *)(const void *)((const char *)t + figure->offset);
}

static void write_info(const char *prefix, const struct figure *figure, const struct metrics_totals *t,
                       struct buf *out) {
    for (; figure->name; figure++)
        buf_printf(out, "%s_%s:%llu\r\n", prefix, figure->name, value_of(t, figure));
}

void cache_stats_write_info(const struct thread *thread, const struct metrics_totals *t, struct buf *out) {
    write_info("hot_cache", figures, t, out);
}

void cache_stats_write_regional_info(const struct thread *thread, const struct metrics_totals *t,
                                     struct buf *out) {
    write_info("regional", regional_figures, t, out);
}

/* Prometheus has times in seconds. */
static void write_metrics(const char *prefix, const struct figure *figure, const struct metrics_totals *t,
                          struct buf *out) {
    for (; figure->name; figure++) {
        char name[64];
        const char *ms = strstr(figure->name, "_ms"), *suffix = ms ? "_seconds" : "";
        snprintf(name, sizeof(name), "torc_proxy_%s_%.*s%s", prefix,
                 ms ? (int)(ms - figure->name) : (int)strlen(figure->name), figure->name,
                 figure->is_counter ? "_total" : suffix);
        prometheus_single(out, name, figure->is_counter ? "counter" : "gauge", figure->help,
                          (double)value_of(t, figure) / (ms ? 1000 : 1));
    }
}

void cache_stats_write_metrics(const struct metrics_totals *t, struct buf *out) {
    write_metrics("hot_cache", figures, t, out);
    write_metrics("regional", regional_figures, t, out);
}
