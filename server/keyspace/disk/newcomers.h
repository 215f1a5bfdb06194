/* A queue of the keys whose values have lately come into memory. They leave first, unless they are used
 * again. A key is kept by its hash, so the queue may name keys that are gone, and others twice. */
#ifndef TORC_DISK_NEWCOMERS_H
#define TORC_DISK_NEWCOMERS_H

#include "server/keyspace/database.h"

/* Leads to an entry without its name. */
struct key_locator {
    uint64_t hash;
    uint32_t database; /* its number; the key may be in the served one, or in a shadow's */
    uint16_t table;
};

struct __attribute__((packed)) newcomer {
    uint64_t hash;
    uint32_t database;
    uint16_t table;
    uint16_t units;  /* of its memory */
    uint32_t warmth; /* a higher one later means that it was used again */
};

struct newcomers {
    struct newcomer_chunk *first, *last; /* owned */
    size_t count, bytes;                 /* the memory of their values, as it was */
};

void newcomers_push(struct newcomers *q, struct key_locator key, size_t bytes, uint32_t warmth);
/* The oldest one, or NULL. */
const struct newcomer *newcomers_peek(const struct newcomers *q);
void newcomers_pop(struct newcomers *q);
void newcomers_deinit(struct newcomers *q);

#endif
