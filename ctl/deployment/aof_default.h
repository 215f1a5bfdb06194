/* Shards save their snapshots at different moments, so snapshots alone lose data that has crossed shards. A
 * new deployment therefore has the append-only file on by default. One that release 0.4.0 or an earlier one
 * has created keeps that release's default. */
#ifndef TORC_CTL_DEPLOYMENT_AOF_DEFAULT_H
#define TORC_CTL_DEPLOYMENT_AOF_DEFAULT_H

#include "ctl/deployment/machine.h"

/* Whether the deployment has the default. `r` is NULL or empty if no record is known. */
bool aof_default_is_on(const struct machine *m, const struct record *r);

#endif
