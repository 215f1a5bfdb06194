/* See txn_table.h.
 *
 *      one allocation:  | txn_record | keys | locked_key for each | id, payload, names |
 *
 * A map by name leads to the chain of the locks on keys of that name, which are in different databases. */
#include "server/keyspace/txn_table.h"
#include "common/base/mem.h"
#include "common/base/panic.h"

#define KEPT_MAP_SLOTS 4096

struct locked_key {
    struct locked_key *next;
    const struct txn_record *lock;
    int db;
    unsigned slot;
};

void txn_table_init(struct txn_table *t, uint64_t seed) {
    *t = (struct txn_table){0};
    map_init(&t->locked_keys, seed);
    for (int kind = 0; kind < TXN_RECORD_KINDS; kind++) {
        list_init(&t->lists[kind]);
        map_init(&t->ids[kind], seed);
    }
}

void txn_table_deinit(struct txn_table *t) {
    txn_table_clear(t);
    map_deinit(&t->locked_keys);
    for (int kind = 0; kind < TXN_RECORD_KINDS; kind++)
        map_deinit(&t->ids[kind]);
}

/* --- queries --- */

const struct txn_record *txn_table_lock_of(const struct txn_table *t, int db, struct slice key) {
    for (const struct locked_key *k = map_get(&t->locked_keys, key); k; k = k->next)
        if (k->db == db || db == TXN_ANY_DB) return k->lock;
    return NULL;
}

static struct locked_key *locked_keys_of(const struct txn_record *lock) {
    return (struct locked_key *)(lock->keys + lock->key_count);
}

bool txn_lock_is_in(const struct txn_record *lock, const struct slot_set *slots) {
    for (size_t i = 0; i < lock->key_count; i++)
        if (slot_set_has(slots, locked_keys_of(lock)[i].slot)) return true;
    return false;
}

/* --- adding and removing --- */

static void index_key(struct txn_table *t, const struct pins *pins, const struct txn_record *lock, size_t i) {
    const struct txn_key *key = &lock->keys[i];
    struct locked_key *k = &locked_keys_of(lock)[i];
    *k = (struct locked_key){.lock = lock, .db = key->db, .slot = pins_slot(pins, key->db, key->name)};
    k->next = map_put(&t->locked_keys, key->name, k);
}

static void unindex_key(struct txn_table *t, const struct txn_record *lock, size_t i) {
    struct slice name = lock->keys[i].name;
    struct locked_key *k = &locked_keys_of(lock)[i], *first = map_remove(&t->locked_keys, name),
                      **at = &first;
    while (*at != k)
        at = &(*at)->next;
    *at = k->next;
    if (first) map_put(&t->locked_keys, name, first);
}

static struct slice copy_to(char **at, struct slice bytes) {
    struct slice copy = {*at, bytes.len};
    if (bytes.len) memcpy(*at, bytes.ptr, bytes.len);
    *at += bytes.len;
    return copy;
}

struct txn_record *txn_table_add(struct txn_table *t, const struct pins *pins, const struct txn_record *head,
                                 const struct txn_key *keys) {
    size_t fixed = sizeof(*head) + head->key_count * (sizeof(*keys) + sizeof(struct locked_key));
    size_t bytes = head->id.len + head->payload.len;
    for (size_t i = 0; i < head->key_count; i++)
        bytes += keys[i].name.len;
    struct txn_record *r = mem_alloc(fixed + bytes);
    char *at = (char *)r + fixed;
    *r = *head;
    r->id = copy_to(&at, head->id);
    r->payload = copy_to(&at, head->payload);
    for (size_t i = 0; i < r->key_count; i++) {
        r->keys[i] = (struct txn_key){keys[i].db, copy_to(&at, keys[i].name)};
        index_key(t, pins, r, i);
    }
    list_append(&t->lists[r->kind], &r->link);
    const void *same_id = map_put(&t->ids[r->kind], r->id, r);
    must(same_id == NULL);
    return r;
}

void txn_table_remove(struct txn_table *t, const struct txn_record *record) {
    struct txn_record *r = map_remove(&t->ids[record->kind], record->id);
    must(r == record);
    for (size_t i = r->key_count; i-- > 0;) /* a name that is repeated is then first in its chain */
        unindex_key(t, r, i);
    if (t->locked_keys.cap > KEPT_MAP_SLOTS) map_shrink(&t->locked_keys);
    t->releases += r->kind == TXN_LOCK;
    list_remove(&r->link);
    mem_free(r);
}

void txn_table_clear(struct txn_table *t) {
    for (int kind = 0; kind < TXN_RECORD_KINDS; kind++)
        LIST_FOR(at, next, &t->lists[kind]) {
            txn_table_remove(t, LIST_OWNER(at, struct txn_record, link));
        }
}
