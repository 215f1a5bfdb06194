/* Loads a string that is too long to be held in memory twice: its bytes are written to their final allocation
 * as they are read.
 *
 *      rdb_long_begin ──► rdb_long_step, until it is neither RDB_AGAIN nor RDB_SHORT ──► rdb_long_take */
#ifndef TORC_PERSIST_RDB_LONG_H
#define TORC_PERSIST_RDB_LONG_H

#include "server/rdb/rdb_fill.h"

struct heap_string; /* server/types/string/string.h */

struct rdb_long {
    struct heap_string *heap; /* owned; NULL: no string is being read */
    struct rdb_fill fill;
};

/* Returns true if a long string starts here; it is then being read. Returns false and consumes no input if
 * the string is short or its header is incomplete. Returns false with in->status RDB_BAD if it is damaged or
 * cannot be allocated. */
bool rdb_long_begin(struct rdb_long *l, struct rdb_in *in);
enum rdb_status rdb_long_step(struct rdb_long *l, struct rdb_in *in);
/* After RDB_DONE: passes ownership of the string to the caller. */
struct heap_string *rdb_long_take(struct rdb_long *l);
void rdb_long_drop(struct rdb_long *l);

#endif
