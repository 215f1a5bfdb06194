/* Whether the writes of a managed primary are safe, which means all of these:
 *
 *      with an append-only file            they are written, or synced, as `appendfsync` says
 *      with `acks` or min-replicas-ack     that many replicas have acknowledged them
 *      otherwise, with replicas            one that can be promoted has, unless none has answered for a
 * second with a `promise` for a key          that promise is kept
 *
 * Unlike the wait of a client's reply, there is no exception for a timeout or a failed disk. Transactions
 * across shards and slot moves wait for it before they tell another shard of a write. */
#ifndef TORC_GUARD_SAFETY_H
#define TORC_GUARD_SAFETY_H

#include "server/guard/guard.h"

/* A point in this server's history of writes. */
struct write_point {
    uint64_t stream_offset, journal_position;
    uint64_t snapshots; /* how many had begun; only a later one has everything */
};

struct write_point safety_present_point(const struct guard *g);

/* Whether everything up to `point` is safe. `promised` is a bit set of further promises (enum promise_line).
 * The server must be in a group. */
bool safety_is_reached(const struct guard *g, struct write_point point, uint32_t promised);
/* Asks the replicas and the disk for what is missing. */
void safety_ask(const struct guard *g, struct write_point point, uint32_t promised);

#endif
