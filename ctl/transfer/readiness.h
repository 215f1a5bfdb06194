/* Finds out, without changing anything, what the target's primaries would refuse. All functions that return
 * false have called ctl_error. */
#ifndef TORC_CTL_READINESS_H
#define TORC_CTL_READINESS_H

#include "ctl/transfer/shards.h"

/* Checks that each primary takes the commands of a restore now, from this user and for any key. */
bool readiness_check_commands(struct shards *s);
/* The lowest value of a numeric option among the primaries. If one does not tell it, the operator is told. */
uint64_t readiness_lowest_option(struct shards *s, const char *name);

/* The memory that counts against maxmemory, as of the latest INFO. */
uint64_t readiness_memory_used(struct shard *sh);
/* Checks that no primary will evict keys when the import mode ends. */
bool readiness_check_eviction(struct shards *s);

#endif
