/* A server with an append-only file does not load a dump.rdb that an operator has put into its folder, and
 * its next save may replace that file. So `down` notes which snapshot the server has left, and `up` compares.
 */
#ifndef TORC_CTL_DEPLOYMENT_PLACED_SNAPSHOTS_H
#define TORC_CTL_DEPLOYMENT_PLACED_SNAPSHOTS_H

#include "ctl/deployment/machine.h"

/* Call it once this machine's servers have stopped. */
void placed_snapshots_note(struct machine *m);
/* Gives each placed snapshot a second name, and says how to load it. On failure it calls ctl_error. */
bool placed_snapshots_keep(struct machine *m);

#endif
