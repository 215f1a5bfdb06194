/* A sink for the keyspace's walk that computes a 64-bit digest of each key. Equal data has equal digests on
 * all servers, whatever their encodings, compression and cluster mode. */
#ifndef TORC_REPL_DIGESTER_H
#define TORC_REPL_DIGESTER_H

#include "server/keyspace/walk.h"

struct digested_key {
    int db_index;
    struct slice name;
    uint64_t place; /* digester_place */
    uint64_t digest;
};

struct digester {
    uint64_t seed;
    void *owner;
    void (*key)(void *owner, const struct digested_key *key);
    void (*end)(void *owner, const char *aborted); /* NULL: not wanted */
    bool takes_unreadable; /* a value that cannot be read from disk gets a digest that no real one has */
    bool walking;          /* from digester_begin to the end of that walk */
    struct walk_sink sink;
};

/* Prepares `sink`, whose owner is `d`. The caller has set the first five members. */
void digester_prepare(struct digester *d);
/* The same, and begins a walk. No other may be under way. */
void digester_begin(struct digester *d, struct keyspace *ks);
/* Aborts the walk of digester_begin, if it is still under way. */
void digester_abort(struct digester *d, struct keyspace *ks, const char *reason);

/* A hash of the database's number and the key's name. It does not depend on the seed. */
static inline uint64_t digester_place(int db_index, struct slice name) {
    return XXH3_64bits_withSeed(name.ptr, name.len, (uint64_t)db_index);
}
/* Which of `count` leaves of a hash tree has the key. */
static inline uint32_t digester_leaf(uint64_t place, uint32_t count) {
    return (uint32_t)((place >> 32) * count >> 32);
}

/* Sets of leaves, with a bit for each. */
static inline size_t leaf_set_bytes(uint32_t count) {
    return ((size_t)count + 7) / 8;
}
static inline bool leaf_set_has(const void *set, uint32_t leaf) {
    return ((const uint8_t *)set)[leaf / 8] >> leaf % 8 & 1;
}
static inline void leaf_set_add(void *set, uint32_t leaf) {
    ((uint8_t *)set)[leaf / 8] |= (uint8_t)(1 << leaf % 8);
}

#endif
