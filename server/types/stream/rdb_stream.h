/* Streams in RDB: their nodes are copied, their groups follow.
 *
 *      nodes    count | id (16, BE) | listpack | …
 *      head     entries | last id | of the second kind on: first id, greatest deleted id, entries ever added
 *      groups   count | name | last id | of the second kind on: entries read
 *               pending: count | id (16, BE), delivered (8, LE), deliveries | …
 *               consumers: count | name | seen (8, LE) | of the third kind on: active (8, LE)
 *                          | count | id (16, BE) …
 *               of the fifth kind: count | id (16, BE) … of the released entries, in the order of their
 * release idempotent ids, of the fourth kind on: duration | size | count | producer | count | idempotent id |
 * entry's id | … | added | duplicates
 *
 * Numbers without a size are lengths; an id among them is two. */
#ifndef TORC_PERSIST_RDB_STREAM_H
#define TORC_PERSIST_RDB_STREAM_H

#include "server/ds/stream_id.h"
#include "server/rdb/rdb_out.h"
#include "server/value/type.h"

struct stream_head;

/* A version that is too old for a stream leaves its idempotent ids out, and has its released entries pending
 * with a consumer whose name is empty. */
extern const struct rdb_ops stream_rdb;

/* For tests, which write unsound streams. */
void rdb_put_stream_node(struct rdb_out *out, struct stream_id id, struct slice listpack);
void rdb_put_stream_head(struct rdb_out *out, const struct stream_head *head);

#endif
