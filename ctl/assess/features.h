/* Compares the commands, modules and users of a running source with what Torc has. */
#ifndef TORC_CTL_ASSESS_FEATURES_H
#define TORC_CTL_ASSESS_FEATURES_H

#include "ctl/assess/report.h"
#include "ctl/transfer/shards.h"

/* Adds the remarks and the load of one shard. A command that the source refuses becomes a remark too. */
void features_assess(struct shard *sh, struct assessment *a);

#endif
