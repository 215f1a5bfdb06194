/* The memory of a database's 16,384 tables, and of their counts in the slot index.
 *
 * It is address space in which zeros are valid empty tables, so reading costs nothing. A table must be
 * *opened* before it is written, which charges its page. Database 0, and any other once it is large, has
 * all tables open, in a huge page, because each lookup reads one of them at random. */
#include "common/base/mem.h"
#include "server/keyspace/database.h"
#include <unistd.h>

#define TABLES_BYTES (SLOTS_COUNT * sizeof(struct keytable))
#define ALL_BYTES    (TABLES_BYTES + SLOTS_COUNT * sizeof(uint32_t))

static bool is_open(const struct database *db, size_t slot) {
    return db->tables[slot].table.hash_of != NULL;
}

/* The bits of the runs spare it the reading of unused pages, which would be a fault for each. */
uint32_t slot_tables_next_open(const struct database *db, uint32_t table) {
    while (db->slots && table < SLOTS_COUNT) {
        if (!(db->slots->open[table / SLOT_RUN / 64] >> table / SLOT_RUN % 64 & 1))
            table += SLOT_RUN - table % SLOT_RUN;
        else if (is_open(db, table))
            break;
        else
            table++;
    }
    return table;
}

static void open_table(struct database *db, unsigned slot) {
    keytable_init(&db->tables[slot], db->keyspace);
    db->slots->open[slot / SLOT_RUN / 64] |= 1ull << slot / SLOT_RUN % 64;
}

static void set_charge(struct slot_index *index, size_t bytes) {
    mem_charge((int64_t)bytes - (int64_t)index->open_bytes);
    index->open_bytes = bytes;
}

/* In an array with `size` bytes for each slot: the pages under this slot that no open slot shares. */
static size_t bytes_to_charge(const struct database *db, unsigned slot, size_t size) {
    size_t page = (size_t)sysconf(_SC_PAGESIZE), bytes = 0;
    for (size_t at = slot * size / page * page; at < (slot + 1) * size; at += page) {
        uint32_t next = slot_tables_next_open(db, (uint32_t)(at / size));
        if (next == SLOTS_COUNT || next * size >= at + page) bytes += page;
    }
    return bytes;
}

void slot_tables_open(struct database *db, unsigned slot) {
    if (is_open(db, slot)) return;
    set_charge(db->slots, db->slots->open_bytes + bytes_to_charge(db, slot, sizeof(struct keytable)) +
                              bytes_to_charge(db, slot, sizeof(uint32_t)));
    open_table(db, slot);
}

/* Where small pages are in use already, the kernel joins them in the background. */
static void open_rest(struct database *db, bool is_empty) {
    mem_allow_huge(db->tables, TABLES_BYTES, true);
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (is_empty || !is_open(db, slot)) open_table(db, slot);
    db->slots->is_all_open = true;
    set_charge(db->slots, ALL_BYTES);
    slot_index_allow_deadlines(db->slots);
}

void slot_tables_open_all(struct database *db) {
    if (!db->slots->is_all_open) open_rest(db, false);
}

static void begin(struct database *db) {
    slot_index_init(db->slots, (uint32_t *)(db->tables + SLOTS_COUNT), db->keyspace->now_ms);
    if (db->number == 0) open_rest(db, true);
}

static void end(struct database *db) {
    set_charge(db->slots, 0);
    slot_index_deinit(db->slots);
}

void slot_tables_create(struct database *db) {
    db->tables = mem_reserve(ALL_BYTES);
    mem_allow_huge(db->tables, ALL_BYTES, false);
    db->slots = mem_alloc(sizeof(*db->slots));
    begin(db);
}

void slot_tables_destroy(struct database *db) {
    end(db);
    mem_release(db->tables, ALL_BYTES);
    mem_free_sized(db->slots, sizeof(*db->slots));
    db->tables = NULL;
    db->slots = NULL;
}

/* A new huge page can take milliseconds, so database 0 keeps its own. */
void slot_tables_clear(struct database *db) {
    if (db->number == 0) {
        memset(db->slots->counts, 0, ALL_BYTES - TABLES_BYTES);
    } else if (db->slots->open_bytes) {
        mem_allow_huge(db->tables, TABLES_BYTES, false);
        mem_forget(db->tables, ALL_BYTES);
    }
    end(db);
    begin(db);
}
