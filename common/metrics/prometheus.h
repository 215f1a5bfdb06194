/* Helpers for the Prometheus text format. Any name gives a valid label, and distinct names give distinct
 * labels. */
#ifndef TORC_METRICS_PROMETHEUS_H
#define TORC_METRICS_PROMETHEUS_H

#include "common/base/buf.h"

/* Writes a metric's HELP and TYPE lines. `type` is "gauge", "counter" or "histogram". */
void prometheus_head(struct buf *out, const char *name, const char *type, const char *help);
/* Writes a whole metric that has no labels. */
void prometheus_single(struct buf *out, const char *name, const char *type, const char *help, double value);
/* Writes a label's value without the quotes. A long name is truncated and gets a hash as its suffix. */
void prometheus_label(struct buf *out, struct slice name);

#endif
