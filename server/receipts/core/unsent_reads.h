/* The requests of a proxy's connection that have changed nothing, by key, while their replies are unsent.
 *
 * After a lost connection such a request simply runs again. That is wrong only if a later write has changed
 * its key, as in GET k, DEL k. So that write finds the request here, and gives it a receipt. */
#ifndef TORC_RECEIPTS_UNSENT_READS_H
#define TORC_RECEIPTS_UNSENT_READS_H

#include <stddef.h>
#include <stdint.h>

#define UNSENT_READ_SHORT_BYTES 256

struct unsent_read {
    uint64_t number, hash; /* of the request, and of one of its keys */
    uint64_t start;        /* of its reply, in all output of the connection */
    uint32_t len;
    uint32_t previous; /* the position of the previous entry in the same bucket */
    uint32_t newest;   /* the position of the newest entry in the bucket that has this entry's index */
    bool was_renewed;
};

/* A ring that is also a hash table. Positions only grow, and may wrap. A zero-initialised ring is empty. */
struct unsent_reads {
    struct unsent_read *ring; /* owned */
    uint32_t cap, first, end;
};

void unsent_reads_deinit(struct unsent_reads *u);
/* Forgets the reads whose replies begin before `sent`. Returns the oldest read that remains, or NULL. */
const struct unsent_read *unsent_reads_trim(struct unsent_reads *u, uint64_t sent);
/* Makes room for one more read in a full ring. */
void unsent_reads_grow(struct unsent_reads *u, uint64_t sent);

static inline bool unsent_reads_are_full(const struct unsent_reads *u) {
    return u->end - u->first == u->cap;
}

/* Returns NULL if the ring is empty. */
static inline const struct unsent_read *unsent_reads_newest(const struct unsent_reads *u) {
    return u->first == u->end ? NULL : &u->ring[(u->end - 1) & (u->cap - 1)];
}

static inline void unsent_reads_add(struct unsent_reads *u, uint64_t number, uint64_t hash, uint64_t start,
                                    uint32_t len) {
    struct unsent_read *read = &u->ring[u->end & (u->cap - 1)], *bucket = &u->ring[hash & (u->cap - 1)];
    read->number = number;
    read->hash = hash;
    read->start = start;
    read->len = len;
    read->was_renewed = false;
    read->previous = bucket->newest;
    bucket->newest = u->end++;
}

/* Calls `visit` for each read with this hash that no earlier call has visited. If the write `only_renews` the
 * key, only reads with short replies are visited, such as TTL. */
void unsent_reads_take(struct unsent_reads *u, uint64_t hash, bool only_renews,
                       void (*visit)(void *arg, const struct unsent_read *read), void *arg);

#endif
