/* What the record says about a standby site (docs/internals/standby.md).
 *
 * `record.standby` names the site. Quorums depend only on the marks of the members, which the sentinels
 * derive from that name. During a switch the two differ: a group's primary and its unmarked replicas stay at
 * the new standby site until the group is handed over. */
#ifndef TORC_COMMON_SITES_STANDBY_H
#define TORC_COMMON_SITES_STANDBY_H

#include "common/sites/sites.h"

/* Whether `site` is known, and is not the standby. */
bool standby_is_main_site(const struct record *r, const char *site);
/* The site of the first member that has another one than `site`, or "". */
const char *standby_other_site(const struct record *r, const char *site);
/* The number of groups whose primary is at the standby site, and has yet to hand over. */
unsigned standby_groups_to_switch(const struct record *r);

/* How many replicas must acknowledge a write, and whether the site of `primary` has that many. */
unsigned standby_needed_acks(const struct record_group *g);
bool standby_has_local_acks(const struct record_group *g, const struct record_member *primary);

/* Whether a member should be marked. While its site is unknown, it stays as it is. */
bool standby_wants_mark(const struct record *r, const struct record_group *g, const struct record_member *m);
/* Whether the group's primary is at the main site, and all its marks are as they should be. */
bool standby_is_settled(const struct record *r, const struct record_group *g);

/* The voters, followed by the sentinels of the standby site. NULL past the last one. */
const struct record_sentinel *standby_any_sentinel(const struct record *r, unsigned index);
/* The sentinel with this id, whether it votes or not; or NULL. */
const struct record_sentinel *standby_find_sentinel(const struct record *r, struct slice id);
/* A group's `quorum` may have been chosen for the sentinels of both sites, so a majority of the voters is
 * always enough. */
int64_t standby_limit_quorum(const struct record *r, int64_t quorum);

#endif
