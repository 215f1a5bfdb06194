/* Statistics of requests across shards, with the key prefixes that cross most: the candidates for a pin. */
#ifndef TORC_PROXY_ACROSS_STATS_H
#define TORC_PROXY_ACROSS_STATS_H

#include "proxy/commands/stats/metrics.h"

/* The section `transactions` of INFO. The prefixes are left out unless `names_keys`. */
void across_stats_write_info(const struct metrics_totals *t, bool names_keys, struct buf *out);
void across_stats_write_metrics(const struct metrics_totals *t, bool names_keys, struct buf *out);

#endif
