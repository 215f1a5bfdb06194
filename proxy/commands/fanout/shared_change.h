/* Changes of users, roles and options, which concern every member of a deployment.
 *
 *      the map comes from Torc's sentinels ─► GUARD SHARE … to one primary ─► its reply
 *                     │                                └─ it cannot share ─┐
 *                     └─ any other map ────────────────────────────────────┴─► the plain command to all shards
 *
 * The primary replies once the other members have the change, so the request takes a private connection. */
#ifndef TORC_PROXY_SHARED_CHANGE_H
#define TORC_PROXY_SHARED_CHANGE_H

#include "proxy/commands/fanout/gather.h"

/* Used like gather_all_shards, which it falls back to. An option that holds a clear-text password is refused
 * in a deployment that shares, unless `logins_to_primaries` is set. */
void shared_change_send(struct client *c, const struct command_spec *spec, struct slice text,
                        bool logins_to_primaries, gather_finisher *finished, void *owner);
/* The same for a deferred request (deferred.h), whose client is still there. */
void shared_change_continue(struct request *whole, struct slice text, bool logins_to_primaries,
                            gather_finisher *finished, void *owner);

#endif
