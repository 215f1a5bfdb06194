/* One table gives each figure its INFO field and its metric. */
#include "proxy/commands/stats/figures.h"
#include "common/metrics/prometheus.h"
#include <stdio.h>

#define PREFIXES_SHOWN 10

#define COUNTER(field)  true, offsetof(struct metrics_totals, stats.field)
#define GAUGE(field)    false, offsetof(struct metrics_totals, hot_cache.field)
#define REGIONAL(field) false, offsetof(struct metrics_totals, regional.field)

static const struct figure {
    const char *name;
    bool is_counter;
    size_t offset; /* in struct metrics_totals */
    const char *help;
} cache_figures[] = {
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

static const struct figure read_figures[] = {
    {"fresh_reads_from_replicas", COUNTER(fresh_replica),
     "Reads under read-policy fresh that a replica served."},
    {"fresh_reads_from_primaries", COUNTER(fresh_primary),
     "Reads under read-policy fresh that a primary served."},
    {"fresh_reads_diverted", COUNTER(fresh_diverted),
     "Reads that were repeated at the primary, because the replica had not caught up."},
    {"fresh_replies_without_offset", COUNTER(fresh_unplaced),
     "Replies after which the next read of each shard went to its primary."},
    {"lagging_replicas_skipped", COUNTER(lagging_skipped),
     "Times that a read passed over a replica because of read-max-lag."},
    {"key_uses_sent", COUNTER(uses_sent),
     "Keys that were reported to a server as read elsewhere, once for each report."},
    {"key_uses_dropped", COUNTER(uses_dropped),
     "Reads that could not be reported, because a report was full or the server was slow or down."},
    {0},
};

static const struct figure across_figures[] = {
    {"transactions_across_shards", COUNTER(across),
     "Commands, transactions and scripts with keys on several shards."},
    {"transactions_retried", COUNTER(across_retries),
     "Attempts that were repeated, as after a slot move or a failover."},
    {"transactions_blocked", COUNTER(across_waits), "Blocking commands across shards that had to wait."},
    {0},
};

static const struct group {
    const char *section, *prefix;
    const struct figure *figures;
} groups[] = {{"transactions", "", across_figures},
              {"hotcache", "hot_cache_", cache_figures},
              {"regional", "regional_", regional_figures},
              {"reads", "", read_figures},
              {0}};

static unsigned long long value_of(const struct metrics_totals *t, const struct figure *figure) {
    return *(const uint64_t *)(const void *)((const char *)t + figure->offset);
}

/* features/transactions/tally.c counts each request under the prefixes of its keys, spelled as `torc-ctl pin`
 * takes them. "*" stands for the keys without a prefix, which only a pin of their database keeps together. */
static size_t find_prefixes(const struct metrics_totals *t, struct hot_key_found found[PREFIXES_SHOWN]) {
    return hot_keys_top(&t->across_prefixes, 1, found, PREFIXES_SHOWN);
}

void figures_write_info(const char *section, const struct metrics_totals *t, bool names_keys,
                        struct buf *out) {
    struct hot_key_found found[PREFIXES_SHOWN];
    const struct group *g = groups;
    while (g->section && strcmp(g->section, section) != 0)
        g++;
    for (const struct figure *figure = g->figures; figure && figure->name; figure++)
        buf_printf(out, "%s%s:%llu\r\n", g->prefix, figure->name, value_of(t, figure));
    size_t count = names_keys && g->figures == across_figures ? find_prefixes(t, found) : 0;
    for (size_t i = 0; i < count; i++) {
        buf_printf(out, "crossing_prefix%zu:db=%d,transactions=%llu,prefix=", i, found[i].db_index,
                   (unsigned long long)found[i].uses);
        buf_append_quoted(out, found[i].name.ptr, found[i].name.len);
        buf_append_str(out, "\r\n");
    }
}

/* Prometheus has times in seconds. */
static void write_metric(const char *prefix, const struct figure *figure, double value, struct buf *out) {
    char name[80];
    const char *ms = strstr(figure->name, "_ms"), *suffix = ms ? "_seconds" : "";
    snprintf(name, sizeof(name), "torc_proxy_%s%.*s%s", prefix,
             ms ? (int)(ms - figure->name) : (int)strlen(figure->name), figure->name,
             figure->is_counter ? "_total" : suffix);
    prometheus_single(out, name, figure->is_counter ? "counter" : "gauge", figure->help,
                      value / (ms ? 1000 : 1));
}

void figures_write_metrics(const struct metrics_totals *t, bool names_keys, struct buf *out) {
    struct hot_key_found found[PREFIXES_SHOWN];
    for (const struct group *g = groups; g->section; g++)
        for (const struct figure *figure = g->figures; figure->name; figure++)
            write_metric(g->prefix, figure, (double)value_of(t, figure), out);
    prometheus_hot_keys(
        out, "torc_proxy_crossing_prefix_transactions",
        "Transactions across shards of the key prefixes that cross most, halved every minute.", "prefix",
        found, names_keys ? find_prefixes(t, found) : 0);
}
