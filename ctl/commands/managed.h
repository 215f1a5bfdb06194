/* Talks to the servers that torc-ctl adds: checks beforehand that no other deployment has them, and
 * afterwards writes `sentinel-managed yes` into their configuration. */
#ifndef TORC_CTL_MANAGED_H
#define TORC_CTL_MANAGED_H

#include "ctl/core/link.h"

/* Whether the server at `at` says that it is a member of another deployment than `deployment`. If so, sets
 * l->why. Afterwards `l` is no longer connected to a sentinel. */
bool ctl_is_foreign(struct ctl_link *l, const struct resp_credentials *server_login, const char *at,
                    uint64_t deployment);

/* `addresses` is "host:port,host:port". Prints a note about each Torc server on which it fails. Afterwards
 * `l` is no longer connected to a sentinel. */
void ctl_mark_managed(struct ctl_link *l, const struct resp_credentials *server_login, const char *addresses);

#endif
