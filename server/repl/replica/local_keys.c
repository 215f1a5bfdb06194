/* An observer adds each key that a client leaves with a TTL to a set. Once a second the set is scanned:
 * expired keys are deleted, and keys that are gone or have lost their TTL leave the set. */
#include "server/repl/replica/local_keys.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/keys.h"

static struct slice name_of(struct slice known) {
    return (struct slice){known.ptr + sizeof(int), known.len - sizeof(int)};
}

/* Changes by the primary's stream are ignored. They are recognised by `expire_on_access`, which is off
 * while the stream runs. */
static void changed(void *owner, const struct change *change) {
    struct local_keys *o = owner;
    struct keyspace *ks = o->keyspace;
    if (!ks->expire_on_access) return;
    const struct entry *e =
        database_find(change->db, change->key, hash_slice(&ks->secret, change->key)).entry;
    if (e == NULL || !entry_expires(e)) return;
    struct buf known = {0};
    buf_append(&known, &change->db->index, sizeof(int));
    buf_append_slice(&known, change->key);
    map_put(&o->keys, buf_slice(&known), o);
    buf_deinit(&known);
}

void local_keys_init(struct local_keys *o, struct keyspace *ks) {
    o->keyspace = ks;
    o->observer = (struct unit_observer){.owner = o, .changed = changed};
    map_init(&o->keys, rng_next(&ks->rng));
    unit_observe(ks, &o->observer);
}

void local_keys_deinit(struct local_keys *o) {
    map_deinit(&o->keys);
}

void local_keys_watch(struct local_keys *o, bool on) {
    uint32_t wanted = on ? NOTIFY_ANY_CHANGE : 0;
    if (wanted == o->observer.wanted) return;
    o->observer.wanted = wanted;
    unit_observers_changed(o->keyspace);
}

void local_keys_expire(struct local_keys *o, int64_t now_ms) {
    struct keyspace *ks = o->keyspace;
    size_t cursor = 0;
    struct slice known;
    void *value;
    if (likely(o->keys.count == 0)) return;
    while (map_next(&o->keys, &cursor, &known, &value)) {
        int index;
        memcpy(&index, known.ptr, sizeof(index));
        struct database *db = ks->databases[index];
        uint64_t hash = hash_slice(&ks->secret, name_of(known));
        struct entry_at at = database_find(db, name_of(known), hash);
        if (at.entry && entry_expires(at.entry) && !entry_due(at.entry, now_ms)) continue;
        if (at.entry && entry_expires(at.entry)) key_expire(ks, db, at, hash);
        map_remove(&o->keys, known);
    }
    map_shrink(&o->keys);
    unit_end(ks, NULL);
}
