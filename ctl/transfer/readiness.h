/* Finds out, without changing anything, which commands the target's primaries would refuse. */
#ifndef TORC_CTL_READINESS_H
#define TORC_CTL_READINESS_H

#include "ctl/transfer/shards.h"

/* Checks that each primary takes the commands of a restore now, from this user and for any key. `is_part`:
 * those that restore some keys only. Returns false after ctl_error. */
bool readiness_check_commands(struct shards *s, bool is_part);

#endif
