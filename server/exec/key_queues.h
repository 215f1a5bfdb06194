/* A queue of accesses for each key, which are granted in order. Readers share a key, and a writer has it
 * alone.
 *
 *      key ─► read (granted) ─► read (granted) ─► write ─► read
 *
 * A key is known only by a hash, so a collision delays an access, and nothing worse. */
#ifndef TORC_EXEC_KEY_QUEUES_H
#define TORC_EXEC_KEY_QUEUES_H

#include "common/base/list.h"
#include "common/base/map.h"

struct key_access {
    uint64_t key;
    bool writes;
    bool never_waits; /* it only makes later accesses wait */
};

/* Starts zeroed but for its ticket. */
struct key_waiter {
    uint64_t ticket; /* a later waiter has a higher one */
    size_t awaited;  /* accesses that are not granted yet */
    struct queued_access *latest;
};

struct key_queues {
    struct map by_key;
    size_t count;
    void (*granted)(struct key_waiter *waiter); /* its last awaited access; must not change a queue */
};

void key_queues_add(struct key_queues *all, struct key_waiter *waiter, struct key_access access);
void key_queues_release(struct key_queues *all, struct key_waiter *waiter);
/* Whether a new access would have to wait. */
bool key_queues_would_wait(const struct key_queues *all, struct key_access access);
/* The same, counting only the accesses ahead of the first one with this ticket or a higher one. */
bool key_queues_conflict_before(const struct key_queues *all, struct key_access access, uint64_t ticket);

#endif
