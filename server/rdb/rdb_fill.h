/* Reads a long string directly into its final allocation, in steps. */
#ifndef TORC_RDB_RDB_FILL_H
#define TORC_RDB_RDB_FILL_H

#include "server/rdb/rdb_in.h"

struct rdb_fill {
    char *bytes; /* borrowed */
    size_t len, filled;
    uint64_t left; /* input bytes of this string that are still to be read */
    bool packed;   /* compressed with LZF */
};

/* `head` was just read, and `bytes` has room for head->len. */
static inline struct rdb_fill rdb_fill_of(const struct rdb_text_head *head, char *bytes) {
    return (struct rdb_fill){.bytes = bytes, .len = head->len, .left = head->bytes, .packed = head->packed};
}
/* Call it until the result is neither RDB_AGAIN nor RDB_SHORT. It needs no rewinding. */
enum rdb_status rdb_fill_step(struct rdb_fill *f, struct rdb_in *in);

#endif
