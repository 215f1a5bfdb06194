/* The tracking table: for each key, the clients that have read it.
 *
 *      "user:7" ─► 3, 12, 40     client ids, ascending; some may have disconnected
 *
 * An entry is removed when its key changes, and its readers are notified. The owner bounds the table by
 * evicting entries, and must notify their readers too: that costs them one read, whereas silence would leave
 * their caches stale for ever.
 *
 * A table is resized in one step, so its owner shards keys over many tables. */
#ifndef TORC_TRACKING_READERS_H
#define TORC_TRACKING_READERS_H

#include "common/base/map.h"

struct readers {
    uint64_t *ids; /* owned */
    uint32_t count, cap;
};

/* What the tables of one owner share. */
struct readers_pool {
    bool (*tracks)(void *owner, uint64_t id); /* false: that client no longer tracks */
    /* Gets each entry of a table that was cleared with `notifies`. */
    void (*notify)(void *owner, struct slice key, const struct readers *r);
    void *owner;
    size_t unnotified;               /* the number of those tables that still have entries */
    size_t keys, items, bytes;       /* totals of all tables: keys, reader ids, bytes of key names */
    struct readers_garbage *garbage; /* owned: cleared maps that are not yet freed, or NULL */
};

struct readers_table {
    struct readers_pool *pool; /* borrowed */
    struct map keys;           /* → struct readers */
    size_t items, bytes;       /* this table's share of the pool's totals */
    uint32_t draws;            /* calls of readers_random_key */
    bool walking;              /* readers_each is running, so the map must not shrink */
};

void readers_init(struct readers_table *t, struct readers_pool *pool, uint64_t seed);
/* Empties the table in constant time; readers_collect frees the entries later. */
void readers_clear(struct readers_table *t, bool notifies);
/* Frees entries of tables that were cleared. Each entry, or each reader that is notified, counts towards
 * `budget`. */
void readers_collect(struct readers_pool *pool, size_t budget);

void readers_add(struct readers_table *t, struct slice key, uint64_t id);
/* Removes and returns the key's entry, or NULL. The caller frees it with readers_free. */
struct readers *readers_take(struct readers_table *t, struct slice key);
void readers_free(struct readers *r);
/* Returns an arbitrary key, valid until the next change. The table must not be empty. */
struct slice readers_random_key(struct readers_table *t);
/* Visits all entries; stops and returns false when `visit` does. `visit` may remove the entry that it is
 * given, and `key` stays valid if it does. */
bool readers_each(struct readers_table *t,
                  bool (*visit)(void *arg, struct slice key, const struct readers *r), void *arg);

#endif
