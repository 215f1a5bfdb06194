/* Helpers for the Prometheus text format. Any name gives a valid label, and distinct names give distinct
 * labels. */
#ifndef TORC_METRICS_PROMETHEUS_H
#define TORC_METRICS_PROMETHEUS_H

#include "common/base/buf.h"

struct hot_key_found;

/* Writes a metric's HELP and TYPE lines. `type` is "gauge", "counter" or "histogram". */
void prometheus_head(struct buf *out, const char *name, const char *type, const char *help);
/* Writes a whole metric that has no labels. */
void prometheus_single(struct buf *out, const char *name, const char *type, const char *help, double value);
/* Writes a label's value without the quotes. A long name is truncated and gets a hash as its suffix. */
void prometheus_label(struct buf *out, struct slice name);
/* Writes a whole gauge with the uses of each key. Its labels are `label`, for the key's name, and "db". */
void prometheus_hot_keys(struct buf *out, const char *name, const char *help, const char *label,
                         const struct hot_key_found *keys, size_t count);

#endif
