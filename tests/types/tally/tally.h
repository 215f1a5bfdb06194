/* A tally: an array of 64-bit counters that only grows. The type exists only in builds for tests. It shows
 * that a type needs nothing but its folder, and is the example of docs/internals/adding-a-type.md. */
#ifndef TORC_TESTS_TYPES_TALLY_H
#define TORC_TESTS_TYPES_TALLY_H

#include "server/value/value_walk.h"

#define TALLY_BLOCK     64 /* counters in one allocation, which is one piece */
#define TALLY_COUNT_MAX ((size_t)1 << 20)

struct tally {
    size_t count;
    size_t block_count;
    int64_t **blocks;        /* owned */
    struct tally_walk *walk; /* the walk under way, or NULL; borrowed */
};

/* Blocks come in their order, so one that is about to change is copied. */
struct tally_walk {
    struct value_walk walk;
    struct tally *tally;
    size_t next_block, block_count;
    int64_t **copies; /* owned; NULL for a block that has not changed */
    size_t copied_bytes;
};

extern const struct value_ops tally_ops;

static inline struct tally *tally_of(const struct entry *e) {
    return entry_pointer(e);
}
static inline int64_t tally_get(const struct tally *t, size_t index) {
    return t->blocks[index / TALLY_BLOCK][index % TALLY_BLOCK];
}

/* An empty one. Set a counter before it is stored. */
struct entry *tally_create(struct slice key, int64_t deadline_ms);
/* Grows the tally with zeros, if need be. `index` is below TALLY_COUNT_MAX. */
void tally_set(struct tally *t, size_t index, int64_t value);

#endif
