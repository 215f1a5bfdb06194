/* The open keys are a set of names, each after the index of its database. A command may change a key in many
 * steps and move its entry, so `after` looks the key up again. A name's value is the keyspace, or its feed if
 * the key was opened more than once. */
#include "server/keyspace/feed.h"
#include "common/base/panic.h"

#define LISTENERS(l, ks) for (const struct feed_listener *l = (ks)->feed.listeners; l; l = l->next)

void feed_listen(struct keyspace *ks, struct feed_listener *listener) {
    if (!feed_is_on(ks)) map_init(&ks->feed.open, ks->watched.seed);
    feed_close_all(ks);
    listener->next = ks->feed.listeners;
    ks->feed.listeners = listener;
}

void feed_remove(struct keyspace *ks, struct feed_listener *listener) {
    struct feed_listener **at = &ks->feed.listeners;
    feed_close_all(ks);
    for (; *at != listener; at = &(*at)->next)
        must(*at != NULL);
    *at = listener->next;
    if (feed_is_on(ks)) return;
    map_deinit(&ks->feed.open);
    buf_deinit(&ks->feed.name);
}

/* Valid until the next call. */
static struct slice open_name(const struct database *db, struct slice key) {
    struct buf *name = &db->keyspace->feed.name;
    buf_recycle(name);
    buf_append(name, &db->index, sizeof(db->index));
    buf_append_slice(name, key);
    return buf_slice(name);
}

void feed_open(const struct database *db, struct slice key, const struct entry *entry) {
    struct keyspace *ks = db->keyspace;
    if (!database_is_served(db)) return;
    struct slice name = open_name(db, key);
    if (map_put(&ks->feed.open, name, ks)) {
        map_put(&ks->feed.open, name, &ks->feed);
        return;
    }
    ks->unsettled = true;
    LISTENERS(l, ks) l->before(l->owner, db, key, entry);
}

static void tell_after(const struct database *db, struct slice key, const struct json_delta *delta) {
    const struct entry *entry = database_find(db, key, hash_slice(&db->keyspace->secret, key)).entry;
    LISTENERS(l, db->keyspace) {
        if (delta && l->after_delta)
            l->after_delta(l->owner, db, key, entry, delta);
        else
            l->after(l->owner, db, key, entry);
    }
}

void feed_close(const struct database *db, struct slice key) {
    if (feed_is_on(db->keyspace) && map_remove(&db->keyspace->feed.open, open_name(db, key)))
        tell_after(db, key, NULL);
}

static bool close_if_opened_once(const struct database *db, struct slice key) {
    struct keyspace *ks = db->keyspace;
    static_assert(offsetof(struct keyspace, feed) > 0, "the two values of a name differ");
    struct slice name = open_name(db, key);
    return map_get(&ks->feed.open, name) == ks && map_remove(&ks->feed.open, name);
}

void feed_close_with_delta(const struct database *db, struct slice key, const struct json_delta *delta) {
    if (close_if_opened_once(db, key)) tell_after(db, key, delta);
}

void feed_close_with_same_value(const struct database *db, struct slice key) {
    if (!close_if_opened_once(db, key)) return;
    const struct entry *entry = database_find(db, key, hash_slice(&db->keyspace->secret, key)).entry;
    must(entry != NULL);
    LISTENERS(l, db->keyspace) {
        (l->after_same_value ? l->after_same_value : l->after)(l->owner, db, key, entry);
    }
}

void feed_close_all(struct keyspace *ks) {
    size_t cursor = 0;
    struct slice name;
    void *unused;
    if (!feed_is_on(ks) || ks->feed.open.count == 0) return;
    while (map_next(&ks->feed.open, &cursor, &name, &unused)) {
        int index;
        memcpy(&index, name.ptr, sizeof(index));
        tell_after(ks->databases[index], (struct slice){name.ptr + sizeof(index), name.len - sizeof(index)},
                   NULL);
        map_remove(&ks->feed.open, name);
    }
    map_shrink(&ks->feed.open);
}

void feed_before_replace(const struct database *db, const struct slot_set *slots) {
    feed_close_all(db->keyspace);
    LISTENERS(l, db->keyspace) {
        if (l->before_replace && database_is_served(db)) l->before_replace(l->owner, db, slots);
    }
}

void feed_replaced(const struct database *db, const struct slot_set *slots) {
    if (!feed_is_on(db->keyspace) || !database_is_served(db)) return;
    must(db->keyspace->feed.open.count == 0);
    LISTENERS(l, db->keyspace) l->replaced(l->owner, db, slots);
}

void feed_slots_changed(struct keyspace *ks, const struct slot_set *slots) {
    LISTENERS(l, ks) l->slots_changed(l->owner, slots);
}

bool feed_needs_value(const struct database *db, const struct entry *entry) {
    LISTENERS(l, db->keyspace) {
        if (l->needs_value && l->needs_value(l->owner, db, entry)) return true;
    }
    return false;
}
