/* The rings that a pool had before changes of its configuration. They tell since when a server has been a
 * home of a key without a break. hints.c keeps them, under its lock, until the new homes are rebuilt. */
#ifndef TORC_PROXY_EARLIER_RINGS_H
#define TORC_PROXY_EARLIER_RINGS_H

#include "proxy/topology/router.h"

struct earlier_ring; /* a list; NULL is the empty one */

/* Sets gains[shard] for each server of `now` that becomes a home of some key. False: there is none. */
bool earlier_rings_find_gains(const struct router *old, const struct router *now, bool gains[RING_NODES_MAX]);
/* Notes that the router's ring was in use until `ended_at`, which must not be 0. */
void earlier_rings_add(struct earlier_ring **list, const struct router *old, uint64_t ended_at);
/* Returns the end of the last ring in which the server was not a home of the key, or 0. Rings that ended
 * before `since` do not count. A server is given as the hash of its name. */
uint64_t earlier_rings_joined_at(const struct earlier_ring *list, uint64_t server, struct slice key,
                                 uint64_t since);
void earlier_rings_clear(struct earlier_ring **list);

#endif
