/* Helpers for the Prometheus text format. Any name gives a valid label, and distinct names give distinct
 * labels. */
#ifndef TORC_PROXY_LABEL_H
#define TORC_PROXY_LABEL_H

#include "common/base/buf.h"

/* Writes a metric's HELP and TYPE lines. `type` is "gauge", "counter" or "histogram". */
void label_head(struct buf *out, const char *name, const char *type, const char *help);
/* Writes a label's value without the quotes. A long name is truncated and gets a hash as its suffix. */
void label_value(struct buf *out, struct slice name);

#endif
