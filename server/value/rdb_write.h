/* Writing values as RDB, in the lowest version that carries them or in the one that is asked for. */
#ifndef TORC_PERSIST_RDB_WRITE_H
#define TORC_PERSIST_RDB_WRITE_H

#include "server/rdb/rdb_out.h"
#include "server/value/entry.h"

struct pack;

/* The version that a value needs; never less than `version`. */
int rdb_version_for(const struct entry *e, int version);
/* The type (enum rdb_type) that stands before the value in a file of that version. */
uint8_t rdb_type_of(const struct entry *e, int version);
/* The type of a large hash whose fields have deadlines. */
uint8_t rdb_dated_hash_type(int version);
struct rdb_dated_fields {
    struct rdb_out *out;
    uint8_t type;     /* from rdb_dated_hash_type */
    int64_t earliest; /* no deadline is earlier */
};
/* One field of such a hash. `fields` is a struct rdb_dated_fields. */
void rdb_put_dated_field(void *fields, struct slice field, struct slice value, int64_t deadline_ms);
/* A node of a list, as RDB_LIST_QUICKLIST_2 has it. */
void rdb_put_pack(struct rdb_out *out, const struct pack *p);
/* The value behind its type. */
void rdb_put_value(struct rdb_out *out, const struct entry *e, int version);

#endif
