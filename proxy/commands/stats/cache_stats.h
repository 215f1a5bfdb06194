/* The figures of the hot-key cache and of regional keys, for INFO and Prometheus. */
#ifndef TORC_PROXY_CACHE_STATS_H
#define TORC_PROXY_CACHE_STATS_H

#include "proxy/commands/stats/metrics.h"

void cache_stats_write_info(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void cache_stats_write_regional_info(const struct thread *thread, const struct metrics_totals *t,
                                     struct buf *out);
void cache_stats_write_metrics(const struct metrics_totals *t, struct buf *out);

#endif
