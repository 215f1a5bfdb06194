/* The part of `torc-ctl up` that creates a deployment, on whichever machine first sees all processes. */
#ifndef TORC_CTL_UP_CREATE_H
#define TORC_CTL_UP_CREATE_H

#include "ctl/deployment/existence.h"

/* Creates the layout `first`, or completes its creation. Does nothing if another machine is doing that or has
 * done it, or if a process is missing. On failure, sets the ctl's error. */
bool up_create(struct machine *m, const struct layout *first);
/* Whether another machine is creating the deployment now. */
bool up_is_being_created(struct machine *m, const struct layout *first);
/* Whether this machine has begun a creation, and was interrupted. */
bool up_was_creating(const struct machine *m, const struct record *r);

#endif
