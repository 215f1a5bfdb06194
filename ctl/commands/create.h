/* The part of `torc-ctl create` that `add-shard` uses too. */
#ifndef TORC_CTL_CREATE_H
#define TORC_CTL_CREATE_H

#include "ctl/core/ctl.h"

/* Makes a further group, without slots, through all of c->sentinels. `members` is "host:port,host:port", the
 * primary first. On failure, sets c->link.why. */
bool ctl_create_group(struct ctl *c, const char *name, const char *members);

#endif
