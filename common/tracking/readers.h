/* Who read which key: a table that is bounded.
 *
 *      "user:7" ─► 3, 12, 40     ids, ascending; some may have gone since
 *
 * An entry leaves when its key changes, and its readers are told. One that leaves for want of room must be
 * told, too: that costs them a read, and silence would make them wrong for ever.
 *
 * A table grows and shrinks in one step, so its owner spreads keys over many of them. */
#ifndef TORC_TRACKING_READERS_H
#define TORC_TRACKING_READERS_H

#include "common/base/map.h"

struct readers {
    uint64_t *ids; /* owned */
    uint32_t count, cap;
};

/* What the tables of one owner share. */
struct readers_pool {
    bool (*tracks)(void *owner, uint64_t id); /* false: that reader has gone */
    void *owner;
    size_t keys, items, bytes;       /* of all tables: keys, their readers, the length of their names */
    struct readers_garbage *garbage; /* owned; what was cleared and is not freed yet. NULL: nothing */
};

struct readers_table {
    struct readers_pool *pool; /* borrowed */
    struct map keys;           /* → struct readers */
    size_t items, bytes;       /* its share of the pool's */
    uint32_t draws;            /* by readers_random_key */
    bool walking;              /* readers_each is under way: the map must not shrink */
};

void readers_init(struct readers_table *t, struct readers_pool *pool, uint64_t seed);
/* Empties the table in a time that does not depend on its size; readers_collect frees what was in it. */
void readers_clear(struct readers_table *t);
/* Frees up to `budget` entries of tables that were cleared. */
void readers_collect(struct readers_pool *pool, size_t budget);

void readers_add(struct readers_table *t, struct slice key, uint64_t id);
/* Takes the entry out, for readers_free. NULL: nobody read it. */
struct readers *readers_take(struct readers_table *t, struct slice key);
void readers_free(struct readers *r);
/* Some key. Valid until the next change. The table is not empty. */
struct slice readers_random_key(struct readers_table *t);
/* Visits entries until `visit` returns false, and then returns false itself. `visit` may take the entry that
 * it is given; `key` outlives that. */
bool readers_each(struct readers_table *t,
                  bool (*visit)(void *arg, struct slice key, const struct readers *r), void *arg);

#endif
