/* Writes values as RDB, in the lowest version that holds them or in the one that is asked for. */
#ifndef TORC_PERSIST_RDB_WRITE_H
#define TORC_PERSIST_RDB_WRITE_H

#include "server/rdb/rdb_out.h"
#include "server/value/value.h"

/* The version that values with these traits need; never less than `version`. */
int rdb_version_of_traits(unsigned traits, int version);
static inline int rdb_version_for(const struct entry *e, int version) {
    return rdb_version_of_traits(value_traits(e), version);
}
/* The code (enum rdb_type) that stands before the value in a file of that version. */
uint8_t rdb_type_of(const struct entry *e, int version);
/* The value behind that code. */
void rdb_put_value(struct rdb_out *out, const struct entry *e, uint8_t code);

/* Whether the value has a listpack that servers write in different forms (server/ds/listpack.h). */
bool rdb_has_two_forms(const struct entry *e);
/* Whether that listpack is also written as such, so that only the servers of rdb_out.reader can load it. */
bool rdb_depends_on_reader(const struct entry *e);

/* The same in steps. Zero-initialised before each value. */
struct rdb_progress {
    struct value_head head;
    uint64_t cursor;
};
/* Writes about so many elements, and returns true after the last one. Between two steps the value may move,
 * but not change. */
bool rdb_put_step(struct rdb_out *out, const struct entry *e, uint8_t code, struct rdb_progress *progress,
                  size_t elements);

/* For the types: an rdb_ops.put_head for a value that begins with its count. */
void rdb_put_count(const struct rdb_writer *w);
/* The entry's payload as one string: a listpack or an intset. */
void rdb_put_payload(struct rdb_out *out, const struct entry *e);
/* The listpack that a lean one stands for, as one string. */
void rdb_put_lean(struct rdb_out *out, const void *lean);

#endif
