/* One numbered database: tables of entries, one per hash slot where slots are on, otherwise a single one.
 *
 * A slot may be hidden (keyspace_hide_slots): another server owns it. Its keys are kept, expire, are saved
 * and count as memory, but nobody who asks for all keys is shown them. */
#ifndef TORC_KEYSPACE_DATABASE_H
#define TORC_KEYSPACE_DATABASE_H

#include "server/ds/deadlines.h"
#include "server/ds/table.h"
#include "server/keyspace/keyspace.h"
#include "server/keyspace/slot_index.h"
#include "server/value/entry.h"

struct evictable;
struct slot_set;

struct keytable {
    struct table table; /* its index of deadlines is owned here, and there from the first deadline on */
    int walk_db;        /* the database's number when the walk under way began */
    struct key_counts sums;
};

struct database {
    int index;
    int number;               /* as clients select it; `index` differs only in a shadow */
    const struct pins *pins;  /* borrowed from its keyspace or shadow */
    uint32_t table_count;     /* 1, or SLOTS_COUNT */
    struct keytable *tables;  /* owned; with slots, see database_tables.c */
    struct slot_index *slots; /* owned; NULL without slots */
    struct keyspace *keyspace;
    struct evictable *evictable; /* owned; NULL unless blessed keys have hindered eviction */
    struct map waited;           /* waiting.c's: keys that sessions wait for */
};

struct database *database_create(struct keyspace *ks, int index, int number);
/* One for borrowed keys (borrowed.h) of the database `number`. It has a single table. */
struct database *database_create_borrowed(struct keyspace *ks, int number);
void database_destroy(struct database **db); /* at once; see reaper.h for what clients empty */

/* Whether clients can select it: it is neither a shadow's nor one for borrowed keys. */
static inline bool database_is_served(const struct database *db) {
    return db->index == db->number;
}

/* The slot of a key in this database. */
static inline uint16_t database_slot(const struct database *db, struct slice key) {
    return pins_slot(db->pins, db->number, key);
}
struct keytable *database_table_slotted(const struct database *db, struct slice key);
static inline struct keytable *database_table(const struct database *db, struct slice key) {
    return __builtin_expect(db->table_count == 1, 1) ? db->tables : database_table_slotted(db, key);
}
void keytable_init(struct keytable *kt, struct keyspace *ks);
/* What a table and its entries take, when one of these takes so much on average. */
size_t keytable_bytes(const struct keytable *kt, size_t entry_bytes);
/* Frees all that a table holds, at once; the struct itself is the caller's. Needs nothing of the database. */
void keytable_destroy(struct keytable *kt);
/* Its index of deadlines alone. */
void keytable_deinit_deadlines(struct keytable *kt);

size_t database_count(const struct database *db);
size_t database_shown_count(const struct database *db); /* without keys of hidden slots */
/* Whether the keys of this table are hidden. */
static inline bool database_hides(const struct database *db, uint32_t table) {
    return slot_is_hidden(db->keyspace->slots_hidden, table);
}
static inline const struct key_counts *database_counts(const struct database *db) {
    return db->slots ? &db->slots->sums : &db->tables->sums;
}
static inline size_t database_expiring(const struct database *db) {
    return database_counts(db)->expiring;
}
/* Keys that have an element with a deadline. */
static inline size_t database_fields_expiring(const struct database *db) {
    return database_counts(db)->with_trait[TRAIT_ELEMENT_DEADLINES];
}
static inline size_t database_blessed(const struct database *db) {
    return database_counts(db)->with_trait[TRAIT_BLESSED];
}
int64_t database_avg_ttl(const struct database *db, int64_t now_ms);

/* Cursor over all tables that are shown, with the guarantees of table_scan. */
uint64_t database_scan(const struct database *db, uint64_t cursor, table_visit_fn visit, void *arg);
/* An entry drawn at random from what is shown, due ones among them; NULL if nothing is. */
struct entry *database_random(struct database *db);

/* A table drawn with the chances of its keys, hidden ones among them; there are keys. */
struct keytable *database_draw_table(struct database *db);

/* --- the memory of the slots' tables (database_tables.c) --- */
#define SLOT_TABLES_LARGE_KEYS                                                                               \
    ((size_t)2 * SLOTS_COUNT) /* nearly all pages of its shard are in use by then */
/* Set and clear db->tables and db->slots. The caller has emptied the tables of a database that ends. */
void slot_tables_create(struct database *db);
void slot_tables_destroy(struct database *db);
/* Forgets the contents of all tables, which the caller has taken or freed. */
void slot_tables_clear(struct database *db);
/* Call before a table is written. An insertion does. */
void slot_tables_open(struct database *db, unsigned slot);
void slot_tables_open_all(struct database *db);
/* The first open table from this one on, or db->table_count. It also serves a database without slots. */
uint32_t slot_tables_next_open(const struct database *db, uint32_t table);

/* --- prefetch, for batches --- */
static inline void database_prefetch_bucket(const struct database *db, uint64_t hash) {
    if (db->table_count == 1) table_prefetch_bucket(&db->tables->table, hash);
}

/* --- single entries; below the write unit: handlers use keys.h --- */
struct entry_at {
    struct entry *entry; /* NULL: absent */
    struct table_pos pos;
};
#define ENTRY_ABSENT ((struct entry_at){NULL, {NULL, 0}})
struct entry_at database_find(const struct database *db, struct slice key, uint64_t hash);
static inline __attribute__((always_inline)) bool entry_has_key(const void *item, const void *key) {
    return slice_eq_short(entry_key(item), *(const struct slice *)key);
}
/* The same where the key's table is known. Inlined, so that the result stays in registers. */
static inline __attribute__((always_inline)) struct entry_at keytable_find(const struct keytable *kt,
                                                                           struct slice key, uint64_t hash) {
    struct entry_at at = {NULL, {NULL, 0}};
    at.entry = table_find(&kt->table, hash, entry_has_key, &key, &at.pos);
    return at;
}
/* Finds a key of which only the hash and the table are known. */
struct entry_at database_find_by_hash(const struct database *db, size_t table, uint64_t hash);
/* For keyspace_arrive. The key must be absent. Takes the entry. */
struct table_pos database_insert(struct database *db, uint64_t hash, struct entry *entry);
/* Takes the entry out; the caller owns it now. */
void database_remove(struct database *db, uint64_t hash, struct entry_at at);
/* Keeps the index of deadlines right after this entry gained, lost or changed its deadline. */
void database_deadline_changed(struct database *db, uint64_t hash, int64_t before, const struct entry *e);
/* Sets or clears ENTRY_BLESSED of one of its entries. */
void database_set_blessed(struct database *db, uint64_t hash, struct entry *e, bool blessed);
/* Keeps the counts and that index right after the traits or the inner deadlines of a value have changed, or
 * `e` has taken the place of an entry with the traits `before`. */
void database_traits_changed(struct database *db, uint64_t hash, unsigned before, const struct entry *e);

#endif
