/* The figures of the proxy's own features, for INFO and Prometheus. */
#ifndef TORC_PROXY_FIGURES_H
#define TORC_PROXY_FIGURES_H

#include "proxy/commands/stats/metrics.h"

/* With `names_keys`, these functions also name the key prefixes that cross shards most, which are the
 * candidates for a pin. */
void figures_write_info(const char *section, const struct metrics_totals *t, bool names_keys,
                        struct buf *out);
void figures_write_metrics(const struct metrics_totals *t, bool names_keys, struct buf *out);

#endif
