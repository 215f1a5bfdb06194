/* Talks to the servers that torc-ctl adds: checks beforehand that no other deployment has them, and
 * afterwards waits until they work, and writes `sentinel-managed yes` into their configuration. */
#ifndef TORC_CTL_MANAGED_H
#define TORC_CTL_MANAGED_H

#include "ctl/core/ctl.h"

/* Whether the server at `at` says that it is a member of another deployment than `deployment`. If so, sets
 * l->why. Afterwards `l` is no longer connected to a sentinel. */
bool ctl_is_foreign(struct ctl_link *l, const struct resp_credentials *server_login, const char *at,
                    uint64_t deployment);

/* `addresses` is "host:port,host:port". Prints a note about each Torc server on which it fails. */
void ctl_mark_managed(const struct ctl *c, const char *addresses);

/* Waits until the sentinel reaches these members of the group, and with `synced` until they have its data.
 * On failure, prints why. */
bool ctl_await_members(struct ctl *c, const char *group, const char *addresses, bool synced);

#endif
