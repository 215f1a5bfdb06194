/* The counters are those of fresh_reads.c, reads.c and use_reports.c in clients/routing. */
#include "proxy/commands/stats/reads_stats.h"
#include "common/metrics/prometheus.h"
#include <stdio.h>

struct counter {
    const char *field, *help;
    size_t offset;
};

static const struct counter counters[] = {
    {"fresh_reads_from_replicas", "Reads under read-policy fresh that a replica served.",
     offsetof(struct thread_stats, fresh_replica)},
    {"fresh_reads_from_primaries", "Reads under read-policy fresh that a primary served.",
     offsetof(struct thread_stats, fresh_primary)},
    {"fresh_reads_diverted",
     "Reads that were repeated at the primary, because the replica had not caught up.",
     offsetof(struct thread_stats, fresh_diverted)},
    {"fresh_replies_without_offset", "Replies after which the next read of each shard went to its primary.",
     offsetof(struct thread_stats, fresh_unplaced)},
    {"lagging_replicas_skipped", "Times that a read passed over a replica because of read-max-lag.",
     offsetof(struct thread_stats, lagging_skipped)},
    {"key_uses_sent", "Keys that were reported to a server as read elsewhere, once for each report.",
     offsetof(struct thread_stats, uses_sent)},
    {"key_uses_dropped",
     "Reads that could not be reported, because a report was full or the server was slow or down.",
     offsetof(struct thread_stats, uses_dropped)},
};

static unsigned long long value_of(const struct metrics_totals *t, const struct counter *counter) {
    return *(const uint64_t *)((const char *)&t->stats + counter->offset);
}

void reads_stats_write_info(const struct metrics_totals *t, struct buf *out) {
    for (size_t i = 0; i < sizeof(counters) / sizeof(counters[0]); i++)
        buf_printf(out, "%s:%llu\r\n", counters[i].field, value_of(t, &counters[i]));
}

void reads_stats_write_metrics(const struct metrics_totals *t, struct buf *out) {
    for (size_t i = 0; i < sizeof(counters) / sizeof(counters[0]); i++) {
        char metric[80];
        snprintf(metric, sizeof(metric), "torc_proxy_%s_total", counters[i].field);
        prometheus_head(out, metric, "counter", counters[i].help);
        buf_printf(out, "%s %llu\n", metric, value_of(t, &counters[i]));
    }
}
