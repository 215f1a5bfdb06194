/* The record has no proxies, so commands that concern them take them from the deployment file. */
#ifndef TORC_CTL_DEPLOYMENT_PROXIES_H
#define TORC_CTL_DEPLOYMENT_PROXIES_H

#include "common/health/findings.h"
#include "ctl/core/ctl.h"

/* Returns when the proxies have the servers' present users. */
void proxies_await_users(struct ctl *c);
/* Adds a problem for each proxy that rejects the file's passwords. Does nothing without a file. */
void proxies_check(const struct ctl *c, struct findings *out);
/* Whether a proxy of this deployment may run on a machine of the file. The port may be another program's, so
 * no password is sent. */
bool proxies_find(const struct ctl *c, unsigned machine, uint64_t deployment_id);

#endif
