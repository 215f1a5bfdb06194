/* Reads and writes Bloom filters in Valkey's RDB layout. */
#ifndef TORC_TYPES_BLOOM_VALKEY_RDB_H
#define TORC_TYPES_BLOOM_VALKEY_RDB_H

#include "server/value/sketch_format.h"

#define BLOOM_VALKEY_MODULE "bloomfltr"

void bloom_valkey_put_piece(struct rdb_out *out, const struct sketch_piece *p);
enum sketch_next bloom_valkey_read_items(struct sketch_reader *r, struct rdb_value *v, struct rdb_in *in);

#endif
