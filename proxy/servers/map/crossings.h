/* Tells the sentinels which slots requests use together, so that they move them to one shard
 * (docs/internals/colocation.md). Nothing is counted while colocation is off.
 *
 *      request across shards ─► the thread's sketches ─► steady pairs ─┐
 *      request that cannot run across shards ──────────────────────────┼─► first thread ─► every sentinel
 *      request with two slots of one set (router_together) ─► in use ──┘ */
#ifndef TORC_PROXY_CROSSINGS_H
#define TORC_PROXY_CROSSINGS_H

#include "proxy/servers/servers.h"

/* A request that copies this much between shards counts as COLOCATION_BORROWING. */
#define CROSSINGS_BORROWED_MIN (128 << 10)

static inline bool crossings_are_counted(const struct servers *s) {
    return colocation_is_on(&s->map->colocation);
}

/* Counts one request. `reason` is not COLOCATION_TOO_LARGE. */
void crossings_note(struct servers *s, const struct slot_list *slots, enum colocation_reason reason);

enum crossings_outlook {
    CROSSINGS_TOGETHER, /* one shard has the slots now */
    CROSSINGS_PENDING,
    CROSSINGS_APART, /* no move is to be expected */
};
/* For a request that can run only on one shard: asks for the move at once. Repeat the call while it is
 * pending. */
enum crossings_outlook crossings_await(struct servers *s, const struct slot_list *slots);

void crossings_tend(struct servers *s, int64_t now_us); /* called from the thread's timer */
void crossings_destroy(struct crossings **c);

#endif
