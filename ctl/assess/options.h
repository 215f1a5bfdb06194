/* Finds the options of a running source that differ from their defaults, and how Torc treats each of them. */
#ifndef TORC_CTL_ASSESS_OPTIONS_H
#define TORC_CTL_ASSESS_OPTIONS_H

#include "ctl/assess/report.h"
#include "ctl/transfer/shards.h"

/* Adds a remark for each option that differs from its default, and fills a->options and a->proxy_options. */
void options_assess(struct shards *from, struct assessment *a);
/* The value in a->options, or NULL if the option keeps its default. */
const char *options_value(const struct assessment *a, const char *name);

#endif
