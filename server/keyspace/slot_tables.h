/* The memory of a database's 16,384 tables, and of their counts in the slot index.
 *
 * It is address space in which zeros are valid empty tables, so reading costs nothing. A table must be
 * *opened* before it is written, which charges its page. Database 0, and any other once it is large, has
 * all tables open, in a huge page, because each lookup reads one of them at random. */
#ifndef TORC_KEYSPACE_SLOT_TABLES_H
#define TORC_KEYSPACE_SLOT_TABLES_H

#include "server/keyspace/database.h"

#define SLOT_TABLES_LARGE_KEYS (2 * SLOTS_COUNT) /* nearly all pages of its shard are in use by then */

/* Set and clear db->tables and db->slots. The caller has emptied the tables of a database that ends. */
void slot_tables_create(struct database *db);
void slot_tables_destroy(struct database *db);
/* Forgets the contents of all tables, which the caller has taken or freed. */
void slot_tables_clear(struct database *db);

void slot_tables_open(struct database *db, unsigned slot);
void slot_tables_open_all(struct database *db);
/* The first open table from this one on, or db->table_count. It also serves a database without slots. */
uint32_t slot_tables_next_open(const struct database *db, uint32_t table);

#endif
