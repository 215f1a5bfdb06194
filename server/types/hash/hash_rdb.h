/* Hashes in RDB, in the layouts of all versions of Redis and of Valkey. */
#ifndef TORC_TYPES_HASH_RDB_H
#define TORC_TYPES_HASH_RDB_H

#include "server/value/type.h"

/* One field. */
struct hash_piece {
    struct slice field, value;
    int64_t deadline_ms; /* or ENTRY_NO_DEADLINE */
};

extern const struct rdb_ops hash_rdb;

#endif
