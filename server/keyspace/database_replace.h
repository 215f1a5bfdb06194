/* Changes of whole tables, in a time that does not depend on the number of keys. They tell the change feed.
 * Watchers and blocked clients are told by the caller. */
#ifndef TORC_KEYSPACE_DATABASE_REPLACE_H
#define TORC_KEYSPACE_DATABASE_REPLACE_H

#include "server/keyspace/database.h"

/* Takes all tables out of the database; returns how many keys there were. */
size_t database_empty(struct database *db);
/* The same for the tables of these slots. */
size_t database_empty_slots(struct database *db, const struct slot_set *slots);
/* Exchanges the contents of two databases. */
void database_swap(struct database *a, struct database *b);

#endif
