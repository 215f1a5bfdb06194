/* Starts to manage a group whose primary is dead, from its replicas (`sentinel known-replica`). The group
 * enters the record with that primary and all replicas at once, and an ordinary failover follows. */
#ifndef TORC_SENTINEL_DEAD_PRIMARY_H
#define TORC_SENTINEL_DEAD_PRIMARY_H

#include "sentinel/members/monitored.h"

/* If the configured primary has never answered and its replicas have lost it too, returns the replica on
 * which sentinels meet in its place: the one with the lowest address. Otherwise NULL. */
struct server *dead_primary_stand_in(const struct monitored *mon, const struct group_settings *g);
/* Proposes every such group that the record lacks. Call it about once a second. */
void dead_primary_propose_groups(struct monitored *mon);

#endif
