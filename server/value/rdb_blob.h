/* Collections that a file holds as one string. Listpacks and intsets are checked, and copied as they are if
 * the configuration would encode them so. The older forms are read element by element. */
#ifndef TORC_PERSIST_RDB_BLOB_H
#define TORC_PERSIST_RDB_BLOB_H

#include "server/value/rdb_build.h"

struct rdb_blob_form {
    const struct rdb_collection *collection;
    enum { BLOB_LISTPACK, BLOB_INTSET, BLOB_ZIPLIST, BLOB_ZIPMAP } form;
    size_t copied_max; /* a listpack or intset with more elements is taken apart */
    bool is_kept_lean; /* the type keeps a listpack without its back lengths */
    /* NULL, unless a deadline (0: none) follows each element of a listpack. It checks those, and says whether
     * they are in the order of the small encoding. */
    bool (*deadlines_valid)(const void *listpack, bool *sorted);
};

/* Makes *out (the caller's) of the string, with the help of `b`, which is unused before and after. RDB_DONE,
 * RDB_EMPTY, or RDB_BAD with the reason in `in`. */
enum rdb_status rdb_blob_read(struct rdb_build *b, const struct value_rules *rules,
                              const struct rdb_blob_form *form, struct slice key, struct slice blob,
                              struct rdb_in *in, struct entry **out);

/* Adds the elements of one node, each a single string, to `b`. False: the node is damaged. */
bool rdb_blob_append(struct rdb_build *b, const struct rdb_blob_form *form, struct slice blob,
                     struct rdb_in *in);

#endif
