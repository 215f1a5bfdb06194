/* What modules leave in an RDB file. Torc loads no modules. It accepts a value that one of its own types
 * reads, and other records only if they carry no data.
 *
 *      value      RDB_MODULE_2 | key | module id | items
 *      aux        RDB_MODULE_AUX | module id | an item that says when it was saved | items
 *      metadata   RDB_KEY_METADATA | count | per class: class id (4, LE), items        before the key's type
 *      items      per item: its kind (a length) and a number or string | RDB_ITEM_END */
#ifndef TORC_PERSIST_RDB_MODULE_H
#define TORC_PERSIST_RDB_MODULE_H

#include "server/rdb/rdb_in.h"
#include "server/rdb/rdb_out.h"

enum rdb_module_item {
    RDB_ITEM_END,
    RDB_ITEM_SIGNED,   /* a length */
    RDB_ITEM_UNSIGNED, /* a length */
    RDB_ITEM_FLOAT,    /* 4 bytes */
    RDB_ITEM_DOUBLE,   /* 8 bytes */
    RDB_ITEM_STRING,
};

#define RDB_MODULE_NAME_CHARS   9
#define RDB_METADATA_NAME_CHARS 4

void rdb_put_module_id(struct rdb_out *out, const char *name, unsigned version);
void rdb_put_module_unsigned(struct rdb_out *out, uint64_t value); /* Redis writes signed ones so, too */
void rdb_put_module_double(struct rdb_out *out, double value);
void rdb_put_module_string(struct rdb_out *out, struct slice value);

/* Reads the kind of the next item, and fails if it is another. */
bool rdb_expect_module_item(struct rdb_in *in, enum rdb_module_item kind);
/* These read an item's kind and its value. */
bool rdb_get_module_unsigned(struct rdb_in *in, uint64_t *out);
bool rdb_get_module_double(struct rdb_in *in, double *out);
bool rdb_get_module_string(struct rdb_in *in, struct rdb_text *out);

/* Each of these starts behind the opcode, or behind the key. */

bool rdb_get_module_id(struct rdb_in *in, char name[RDB_MODULE_NAME_CHARS + 1], unsigned *version);
/* Fails with RDB_UNSUPPORTED, with the module's name in the reason. */
bool rdb_refuse_module_value(struct rdb_in *in, const char *name);
/* Passes over the items behind the id if they carry no data, and else fails with RDB_UNSUPPORTED. */
bool rdb_read_module_aux(struct rdb_in *in, const char *name);
/* Passes over the record. `lost` becomes the name of a class that has data and does not declare it optional,
 * or empty. */
bool rdb_read_key_metadata(struct rdb_in *in, char lost[RDB_METADATA_NAME_CHARS + 1]);
/* Fails with RDB_UNSUPPORTED because of that class. */
bool rdb_refuse_key_metadata(struct rdb_in *in, const char *name);
/* Passes over items up to their end. */
bool rdb_skip_module_items(struct rdb_in *in);

#endif
