/* Search definitions in the snapshots of Redis: the module records `ft_index0` (indexes with their aliases
 * and synonyms) and `scdtype00` (dictionaries). */
#ifndef TORC_SEARCH_SCHEMA_REDIS_FORMAT_H
#define TORC_SEARCH_SCHEMA_REDIS_FORMAT_H

#include "server/search/schema/items.h"
#include "server/value/rdb_records.h"

/* Writes the items of database 0, the only one in which Redis has indexes. Without any, it writes nothing. */
void search_redis_write(const struct search_items *items, struct rdb_out *out);

/* Turns those records into dumps of version 1. */
extern const struct rdb_translator search_redis_translator;

#endif
