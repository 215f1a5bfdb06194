/* The shadow keyspace (see shadow.h).
 *
 * Shadow database i has the index `databases` + i, which no client can select. Modules that keep state by
 * database index (big_keys.h) can thus tell it from the served database i. shadow_serve swaps both the
 * contents and that state. */
#include "server/keyspace/shadow.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/keyspace/big_keys.h"
#include "server/keyspace/data_pins.h"
#include "server/keyspace/database.h"
#include "server/keyspace/keys.h"
#include "server/keyspace/move_mark.h"
#include "server/keyspace/waiting.h"

struct shadow {
    struct keyspace *keyspace;
    struct move_mark mark;
    struct pins pins;
    struct buf txn_records; /* the length and the text of each */
    int count;
    struct database *databases[]; /* owned; NULL: not used yet */
};

struct shadow *shadow_create(struct keyspace *ks) {
    size_t bytes = (size_t)ks->conf.databases * sizeof(struct database *);
    struct shadow *shadow = mem_zalloc(sizeof(*shadow) + bytes);
    shadow->keyspace = ks;
    shadow->count = ks->conf.databases;
    return shadow;
}

struct database *shadow_database(struct shadow *shadow, int64_t index) {
    if (index < 0 || index >= shadow->count) return NULL;
    struct database **db = &shadow->databases[index];
    if (*db) return *db;
    *db = database_create(shadow->keyspace, shadow->count + (int)index);
    (*db)->number = (int)index;
    (*db)->pins = &shadow->pins;
    return *db;
}

struct move_mark *shadow_move_mark(struct shadow *shadow) {
    return &shadow->mark;
}

struct pins *shadow_pins(struct shadow *shadow) {
    return &shadow->pins;
}

void shadow_add_txn_record(struct shadow *shadow, struct slice text) {
    buf_append(&shadow->txn_records, &text.len, sizeof(text.len));
    buf_append_slice(&shadow->txn_records, text);
}

static void serve_txn_records(const struct shadow *shadow) {
    txn_records_clear(shadow->keyspace);
    for (size_t at = 0, len; at < shadow->txn_records.len; at += sizeof(len) + len) {
        memcpy(&len, shadow->txn_records.ptr + at, sizeof(len));
        txn_records_load(shadow->keyspace, (struct slice){shadow->txn_records.ptr + at + sizeof(len), len});
    }
}

size_t shadow_count(const struct shadow *shadow) {
    size_t count = 0;
    for (int i = 0; i < shadow->count; i++)
        if (shadow->databases[i]) count += database_count(shadow->databases[i]);
    return count;
}

void shadow_discard(struct shadow **shadow) {
    for (int i = 0; i < (*shadow)->count; i++) {
        struct database *db = (*shadow)->databases[i];
        if (db == NULL) continue;
        database_empty(db);
        database_destroy(&db);
    }
    buf_deinit(&(*shadow)->txn_records);
    mem_free(*shadow);
    *shadow = NULL;
}

void shadow_serve(struct shadow **shadow) {
    struct keyspace *ks = (*shadow)->keyspace;
    must((*shadow)->count == ks->conf.databases);
    key_flush_all(ks);
    data_pins_set(ks, &(*shadow)->pins);
    for (int i = 0; i < (*shadow)->count; i++) {
        struct database *fresh = (*shadow)->databases[i];
        if (fresh == NULL) continue;
        struct database *db = keyspace_database(ks, i);
        must(database_count(db) == 0); /* the result must hold no key of the old data */
        big_keys_swapped(ks->big_keys, db->index, fresh->index);
        database_swap(db, fresh);
    }
    move_mark_set(ks, &(*shadow)->mark);
    serve_txn_records(*shadow);
    waiting_all_changed(ks);
    shadow_discard(shadow);
}
