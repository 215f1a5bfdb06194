/* The change feed: tells listeners of every change of the stored keys, whatever its origin. Indexes stand on
 * it.
 *
 *      key_open, expiry, eviction, an arrival ──► before ── the change ──► after     at the end of the command
 *      FLUSHDB, SWAPDB, a full sync, dropped slots ──► replaced
 *      the record gives or takes slots ──► slots_changed
 *
 * For each key, `before` and `after` alternate, and no other command runs between them. They may come
 * although nothing changes. Keys of hidden slots are told like all others; those of a shadow, and borrowed
 * ones, are not. Compression and compaction move entries without a word, so a listener must keep no pointer
 * to one. An entry may be cold (server/value/cold.h), and its value comes and goes without a word too.
 *
 * A listener may read the keyspace, but must not change it. Without a listener the feed costs nothing. */
#ifndef TORC_KEYSPACE_FEED_H
#define TORC_KEYSPACE_FEED_H

#include "server/keyspace/database.h"

struct json_delta;

struct feed_listener {
    struct feed_listener *next;
    void *owner;
    /* The key may be about to change. `entry` is what it holds now, due or not; NULL: it is absent. */
    void (*before)(void *owner, const struct database *db, struct slice key, const struct entry *entry);
    void (*after)(void *owner, const struct database *db, struct slice key, const struct entry *entry);
    /* Optional. It replaces `after` if the key's only change is this one. */
    void (*after_delta)(void *owner, const struct database *db, struct slice key, const struct entry *entry,
                        const struct json_delta *delta);
    /* Optional. It replaces `after` if at most the key's deadline or flags have changed. */
    void (*after_same_value)(void *owner, const struct database *db, struct slice key,
                             const struct entry *entry);
    /* These slots of the database (NULL: all of it) hold other keys now, or none. No key is told by itself.
     */
    void (*replaced)(void *owner, const struct database *db, const struct slot_set *slots);
    /* Optional: the same, while the old keys are still there. */
    void (*before_replace)(void *owner, const struct database *db, const struct slot_set *slots);
    /* In all databases, these slots were hidden or shown; database_hides says which. */
    void (*slots_changed)(void *owner, const struct slot_set *slots);
    /* Optional: whether it will read this value, which therefore must not go to disk. */
    bool (*needs_value)(void *owner, const struct database *db, const struct entry *entry);
    /* Only for a listener that lives as long as the keyspace: removes and frees it. */
    void (*destroy)(void *owner);
};

/* Between commands. The listener is borrowed until it is removed, and is told nothing of the keys that exist.
 */
void feed_listen(struct keyspace *ks, struct feed_listener *listener);
void feed_remove(struct keyspace *ks, struct feed_listener *listener);

/* --- for the keyspace --- */

static inline bool feed_is_on(const struct keyspace *ks) {
    return __builtin_expect(ks->feed.listeners != NULL, 0);
}
/* Tells `before`, unless the key is open already. The feed must be on. */
void feed_open(const struct database *db, struct slice key, const struct entry *entry);
/* Tells `after` for this key, if it is open; for all open keys. */
void feed_close(const struct database *db, struct slice key);
void feed_close_all(struct keyspace *ks);
/* For a command that has opened the key, made this change, and makes no other without opening it again. */
void feed_close_with_delta(const struct database *db, struct slice key, const struct json_delta *delta);
/* The same for a command that has left the value as it was. It follows key_changed. The feed must be on. */
void feed_close_with_same_value(const struct database *db, struct slice key);
/* These two enclose the replacement of keys. */
void feed_before_replace(const struct database *db, const struct slot_set *slots);
void feed_replaced(const struct database *db, const struct slot_set *slots);
void feed_slots_changed(struct keyspace *ks, const struct slot_set *slots);
bool feed_needs_value(const struct database *db, const struct entry *entry);

#endif
