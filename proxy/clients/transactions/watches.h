/* WATCH on several shards. A server remembers watched keys with a connection, so a client has one private
 * connection to each watched shard: client.own for the first, and the others here.
 *
 *      WATCH a b ─┬─► shard one: WATCH a         EXEC ─► coordinator: the tokens of both connections,
 *                 └─► shard two: WATCH b                              MULTI … EXEC; then UNWATCH on both
 *
 * A server gives each private connection a token in its handshake, by which other servers can name it. */
#ifndef TORC_PROXY_WATCHES_H
#define TORC_PROXY_WATCHES_H

#include "proxy/clients/client.h"
#include "proxy/servers/backend.h"

struct watches;

/* Sends each key of WATCH to its owner, and queues the reply. *w is NULL before the first call. */
void watches_add(struct watches **w, struct client *c, const struct command_spec *spec,
                 const struct slice *argv, int argc);
/* Takes over the client's own connection, at EXEC, DISCARD or UNWATCH. */
void watches_take_own(struct watches **w, struct client *c);
/* Ends the watches and releases their connections. */
void watches_destroy(struct watches **w);

/* A connection has broken or a key has moved, which counts as a change. */
bool watches_are_lost(const struct watches *w);
/* A watched server that has given no token, or NULL. */
const struct upstream *watches_unnamed(const struct watches *w);
unsigned watches_count(const struct watches *w);
uint16_t watches_shard(const struct watches *w, unsigned i,
                       const struct topology *map); /* or TOPOLOGY_NONE */
/* Makes the next EXEC on the coordinating connection `b` depend on the watches. */
void watches_announce(const struct watches *w, struct backend *b);

#endif
