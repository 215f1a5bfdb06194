/* Statistics of read-policy fresh and read-max-lag. */
#ifndef TORC_PROXY_READS_STATS_H
#define TORC_PROXY_READS_STATS_H

#include "proxy/commands/stats/metrics.h"

void reads_stats_write_info(const struct metrics_totals *t, struct buf *out); /* the section `reads` */
void reads_stats_write_metrics(const struct metrics_totals *t, struct buf *out);

#endif
