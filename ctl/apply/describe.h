/* `torc-ctl describe`: prints a deployment file for a deployment that was set up by hand. Applying that file
 * changes nothing, as far as the deployment is uniform. */
#ifndef TORC_CTL_APPLY_DESCRIBE_H
#define TORC_CTL_APPLY_DESCRIBE_H

#include "ctl/core/ctl.h"

/* c->link is connected to a sentinel. `proxies` is "host:port,host:port", or NULL. Returns the exit code. */
int describe_run(struct ctl *c, const char *proxies);

#endif
