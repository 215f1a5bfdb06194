/* Without systemd, the processes run as the user that calls `up`. So one `up` as root leaves files that the
 * folder's owner cannot use. */
#ifndef TORC_CTL_DEPLOYMENT_OWNERSHIP_H
#define TORC_CTL_DEPLOYMENT_OWNERSHIP_H

#include "ctl/deployment/machine.h"

/* Call it before processes start as the caller. Warns root of another user's folders. For other callers, it
 * fails with the remedy if a process's folder has another user's file that they cannot read. */
bool ownership_check(struct machine *m);

#endif
