/* The process of a local proxy: its configuration, its start, and changes that close no client. All functions
 * need c->attachment, after attachment_derive. Those that return false have called ctl_error. */
#ifndef TORC_CTL_ATTACH_LOCAL_PROXY_H
#define TORC_CTL_ATTACH_LOCAL_PROXY_H

#include "common/health/findings.h"
#include "ctl/attach/attachment.h"
#include "ctl/deployment/applied_files.h"

/* Appends the configuration, and has the installed proxy judge it. Nothing is written. */
bool local_proxy_render(struct ctl *c, struct buf *out);
/* Whether a process could listen at the proxy's address now. */
bool local_proxy_has_free_address(struct ctl *c);
/* Stores the configuration, and returns once a process of the installed release listens with it. */
bool local_proxy_run(struct ctl *c, struct slice configuration);
/* Call it once the proxy serves. It waits for a restart that the deployment's options have caused. */
bool local_proxy_settle(struct ctl *c);
/* Adds a problem unless the proxy serves all shards of the record, and a notice if it needs a restart. */
void local_proxy_check(struct ctl *c, const struct record *r, struct findings *out);
/* Whether the record has noted passwords for applications, and this machine's file has none of them. */
bool local_proxy_has_other_password(const struct ctl *c, const struct applied_files *h);
/* Adds a problem if that is so for the file of --proxy-password-file. */
void local_proxy_check_password(const struct ctl *c, const struct record *r, struct findings *out);

#endif
