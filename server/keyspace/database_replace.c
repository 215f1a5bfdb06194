/* Emptied tables go to the reaper, or to a walk that has still to visit them (see database_replace.h). */
#include "server/keyspace/database_replace.h"
#include "common/slots/slot_set.h"
#include "server/keyspace/barren_marks.h"
#include "server/keyspace/big_keys.h"
#include "server/keyspace/feed.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/walk.h"

#define SAMPLED_ENTRIES 32 /* to guess what all of them take */
#define SAMPLED_PARTS   4  /* of a large one */

/* What an entry takes on average, from a few that are drawn: to look at all of them would take too long. */
static size_t mean_entry_bytes(struct database *db) {
    size_t bytes = 0;
    if (database_count(db) == 0) return 0;
    for (int i = 0; i < SAMPLED_ENTRIES; i++)
        bytes +=
            value_memory(table_random(&database_draw_table(db)->table, &db->keyspace->rng), SAMPLED_PARTS);
    return bytes / SAMPLED_ENTRIES;
}

size_t database_empty(struct database *db) {
    size_t count = database_count(db), entry_bytes = mean_entry_bytes(db);
    feed_before_replace(db, NULL);
    bool kept = db->keyspace->walk && walk_keeps_tables(db->keyspace->walk, db, entry_bytes);
    big_keys_flushed(db->keyspace->big_keys, db->index);
    for (uint32_t i = 0; !kept && (i = slot_tables_next_open(db, i)) < db->table_count; i++) {
        struct keytable *kt = &db->tables[i];
        if (kt->table.count)
            reaper_take_table(db->keyspace->reaper, kt, entry_bytes);
        else
            keytable_destroy(kt);
    }
    barren_forget(&db->evictable);
    if (db->slots)
        slot_tables_clear(db);
    else
        keytable_init(db->tables, db->keyspace);
    feed_replaced(db, NULL);
    return count;
}

size_t database_empty_slots(struct database *db, const struct slot_set *slots) {
    struct keyspace *ks = db->keyspace;
    size_t count = database_count(db), entry_bytes = mean_entry_bytes(db);
    feed_before_replace(db, slots);
    SLOT_SET_FOR(slot, slots) {
        struct keytable old = db->tables[slot];
        if (old.table.count == 0) continue;
        slot_index_count(db->slots, slot, -(int)old.table.count, ks->slots_hidden);
        key_counts_subtract(&db->slots->sums, &old.sums);
        keytable_init(&db->tables[slot], ks);
        if (ks->walk == NULL || !walk_keeps_table(ks->walk, db, slot, &old, entry_bytes))
            reaper_take_table(ks->reaper, &old, entry_bytes);
    }
    feed_replaced(db, slots);
    return count - database_count(db);
}

void database_swap(struct database *a, struct database *b) {
    struct keytable *tables = a->tables;
    struct slot_index *slots = a->slots;
    feed_before_replace(a, NULL);
    feed_before_replace(b, NULL);
    big_keys_swapped(a->keyspace->big_keys, a->index, b->index);
    barren_forget(&a->evictable);
    barren_forget(&b->evictable);
    a->tables = b->tables;
    a->slots = b->slots;
    b->tables = tables;
    b->slots = slots;
    feed_replaced(a, NULL);
    feed_replaced(b, NULL);
}
