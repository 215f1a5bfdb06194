/* A newcomer is a shard that a plan lets share the keys: it is new, was emptied, or was reserved for one
 * slot. It must protect its data as the shard does from which it gets slots (common/health/safeguards.h). */
#ifndef TORC_CTL_NEWCOMERS_H
#define TORC_CTL_NEWCOMERS_H

#include "ctl/scaling/reshard.h"

/* Prints how the newcomers differ. `new_members` lists the servers of r->new_group, if there is one. */
void newcomers_show(const struct reshard *r, const char *new_members);
/* Returns false, after ctl_error, if a difference is one that would fail `check`. All groups must be in the
 * record. */
bool newcomers_are_equal(const struct reshard *r);

#endif
