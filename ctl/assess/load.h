/* Estimates how much of a core Torc would need for the commands that a running source gets. */
#ifndef TORC_CTL_ASSESS_LOAD_H
#define TORC_CTL_ASSESS_LOAD_H

#include "ctl/assess/report.h"
#include "ctl/transfer/shards.h"

/* Adds this shard's load to a->load. `commandstats` is its reply to INFO commandstats, and may be empty. */
void load_add(struct shard *sh, struct slice commandstats, struct assessment *a);

#endif
