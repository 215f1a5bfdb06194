/* Examines the keys of a running source with ordinary reads. */
#ifndef TORC_CTL_ASSESS_SAMPLER_H
#define TORC_CTL_ASSESS_SAMPLER_H

#include "ctl/assess/report.h"
#include "ctl/transfer/shards.h"

/* Sets the key count and the predicted memory in `a`, whose options and remarks on users must be set already.
 * Examines at most about `keys_max` keys. Calls ctl_error and returns false if a connection fails. */
bool sampler_assess(struct shards *from, uint64_t keys_max, struct assessment *a);

#endif
