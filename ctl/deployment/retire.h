/* Ends the processes of this machine that have left the deployment. */
#ifndef TORC_CTL_DEPLOYMENT_RETIRE_H
#define TORC_CTL_DEPLOYMENT_RETIRE_H

#include "ctl/deployment/machine.h"

/* Stops the processes that neither the layout nor the record has. A folder moves to removed/ only if its data
 * is proved to be elsewhere; otherwise it stays, and a message says why. `r` is a majority's record, and `l`
 * its layout. */
bool retire_leftovers(struct machine *m, const struct layout *l, const struct record *r);
/* The group whose primary has all writes of the server with this INFO replication, or NULL. */
const struct record_group *retire_find_original(const struct ctl *c, const struct record *r,
                                                struct slice info);

#endif
