/* The record has no proxies, so commands that concern them take them from the deployment file. */
#ifndef TORC_CTL_DEPLOYMENT_PROXIES_H
#define TORC_CTL_DEPLOYMENT_PROXIES_H

#include "common/health/findings.h"
#include "common/record/record.h"
#include "ctl/core/ctl.h"

#define PROXIES_ALL (-2) /* -1 is the index of a machine that the file lacks */

/* Returns when the proxies have the servers' present users. */
void proxies_await_users(struct ctl *c);
/* Sends a request to each shard through the proxy of one machine of the file, or through PROXIES_ALL. Adds
 * FINDING_NOT_SERVING for a proxy that fails, FINDING_PROBLEM for one that rejects the file's passwords, and
 * a notice for one that cannot be tested. Takes 3 s at most, and does nothing without a file. */
void proxies_check(const struct ctl *c, const struct record *r, int machine, struct findings *out);
/* Two values for c->before_done. The first waits until all proxies serve, and fails if they do not. The
 * second only warns, for a command that may be one step of a repair. */
bool proxies_prove(struct ctl *c);
bool proxies_warn(struct ctl *c);
/* Whether a proxy of this deployment may run on a machine of the file. The port may be another program's, so
 * no password is sent. */
bool proxies_find(const struct ctl *c, unsigned machine, uint64_t deployment_id);

#endif
