/* Turns the text of INFO into Prometheus metrics, so that a new INFO field is a metric without further work.
 *
 * A field that redis_exporter exports has its name and labels from there. Any other field with a number or a
 * status as its value becomes torc_<field>. */
#ifndef TORC_SERVICE_INFO_METRICS_H
#define TORC_SERVICE_INFO_METRICS_H

#include "common/metrics/info.h"

/* Appends the metrics of all sections to `page`. The first `databases` databases are listed even if empty. */
void info_metrics_write(const struct info_registry *registry, int databases, struct buf *page);

#endif
