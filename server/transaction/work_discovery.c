/* Keys that scripts use without declaring them. Such a script runs on trial, and fails it at the first key
 * that the transaction has not locked for it. It then goes on for a moment, so that one attempt finds many
 * keys: it sees this shard's keys as they are, and those of other shards as absent. The next attempt has them
 * all.
 *
 * A discovered key counts as a key of the last script. So every earlier command
 * that writes it runs at the coordinator, which makes it right for the earlier scripts too. */
#include "server/keyspace/request/keys.h"
#include "server/transaction/work_int.h"

static struct slice id_of(struct buf *room, int db, struct slice name) {
    buf_clear(room);
    fields_put_number(room, (uint64_t)db);
    fields_put_bytes(room, name);
    return buf_slice(room);
}

static struct txn_key key_of(struct slice id) {
    struct fields in = {.rest = id};
    int db = (int)fields_number(&in, INT32_MAX);
    return (struct txn_key){db, fields_bytes(&in)};
}

void work_miss_key(struct work *w, int db, struct slice name) {
    struct trial *t = w->context->keyspace->trial;
    t->failed = true;
    map_put(&w->missed, id_of(&t->scratch, db, name), w);
}

void work_drop_stand_ins(struct work *w) {
    struct keyspace *ks = w->context->keyspace;
    struct slice id;
    void *unused;
    for (size_t cursor = 0; map_next(&w->missed, &cursor, &id, &unused);) {
        struct txn_key key = key_of(id);
        struct database *db = w->context->borrowed[key.db];
        if (db && database_find(db, key.name, hash_slice(&ks->secret, key.name)).entry)
            key_drop(ks, db, key.name);
    }
}

bool work_missed_keys(const struct work *w) {
    return w->missed.count != 0 || w->wants_more;
}

void work_forget_missed(struct work *w) {
    map_deinit(&w->missed);
    map_init(&w->missed, w->by_name.seed);
    w->wants_more = w->wants_all_shards = false;
    for (size_t i = 0; i < w->key_count; i++)
        w->keys[i].is_wanted = false;
}

uint64_t work_script_group(const struct work *w) {
    if (!w->needs_trial) return 0;
    return w->key_count ? hash_slice(&w->context->keyspace->secret, w->keys[0].id.name) | 1 : 1;
}

const char *work_add_missed_keys(struct work *w, const struct work_map *map) {
    if (w->error) return w->error;
    struct txn_key *keys = mem_alloc((w->missed.count + 1) * sizeof(*keys));
    size_t count = 0;
    struct slice id;
    void *unused;
    for (size_t cursor = 0; map_next(&w->missed, &cursor, &id, &unused); count++) {
        keys[count] = key_of(id);
        const char *name = mem_strndup(keys[count].name.ptr, keys[count].name.len);
        buf_append(&w->discovered_names, &name, sizeof(name));
        keys[count].name.ptr = name;
    }
    const char *error = work_plan_discovered(w, map, keys, count);
    work_forget_missed(w);
    mem_free(keys);
    return error;
}

void work_forget_discovered(struct work *w) {
    char **names = (void *)w->discovered_names.ptr;
    for (size_t i = 0; i < w->discovered_names.len / sizeof(*names); i++)
        mem_free(names[i]);
    buf_deinit(&w->discovered_names);
    map_deinit(&w->missed);
}
