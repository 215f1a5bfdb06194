/* read-policy fresh: a client never reads older data than it wrote or saw (docs/internals/fresh-reads.md).
 *
 *      read ─► watermark of its shard ─┬─ lost ───────────────────────────────► primary ─┐
 *                                      └─► replica ─► its position is lower? ─► primary ─┤
 *                                                          └─────────────────────────────┴─► raise, then reply
 *
 * Only commands that go to one shard on a shared connection come back with a position. Every other reply
 * loses all watermarks, so a new kind of request is safe without knowing of this file. */
#ifndef TORC_PROXY_FRESH_READS_H
#define TORC_PROXY_FRESH_READS_H

#include "proxy/clients/client.h"
#include "proxy/servers/backend.h"

/* A hashing pool is read at the first server that holds a key. */
static inline bool fresh_reads_apply(const struct client *c) {
    return unlikely(c->thread->conf->read_policy == READ_FRESH) && !c->servers->map->is_pool;
}

/* Call for each command before it is routed, if the policy applies or the client has `fresh` state. `place`
 * is negative if the command has none, or several. Returns true if it must wait until the queue is empty. */
bool fresh_reads_wait(struct client *c, const struct command_spec *spec, int64_t place);

/* Chooses the server for `r`, which is `whole` or a part of it, and makes its reply wait for the position.
 * Returns NULL if the server in *asked is down, or the place has no owner. */
struct backend *fresh_reads_route(struct request *whole, struct request *r, struct upstream **asked);
/* Fails a client's request for which that returned NULL. */
void fresh_reads_refuse(struct request *r, const struct upstream *asked);
/* Marks a request whose parts all go through fresh_reads_route. */
void fresh_reads_split(struct request *whole);

/* The reply to `r` is about to leave. */
void fresh_reads_replied(struct client *c, const struct request *r);
void fresh_reads_leave(struct client *c);
/* Writes of the client have reached a primary without its requests, so their positions are not known. */
void fresh_reads_note_unseen_writes(struct client *c);

#endif
