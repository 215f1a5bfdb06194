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
#include "server/rdb/rdb_in.h"
#include "server/rdb/rdb_out.h"
#include "server/value/entry.h"

struct stream;
struct stream_group;
struct stream_head;
struct stream_idmp_part;

/* The stream in the entry, as `type` (RDB_STREAM_2 or later). A type that is too old for the stream leaves
 * its idempotent ids out, and has its released entries pending with a consumer whose name is empty. */
void rdb_put_stream(struct rdb_out *out, const struct entry *e, uint8_t type);
/* Its parts, in this order behind the count of nodes: each node, the head, each group, each part of the
 * idempotent ids. */
void rdb_put_stream_node(struct rdb_out *out, struct stream_id id, struct slice listpack);
void rdb_put_stream_head(struct rdb_out *out, const struct stream_head *head);
void rdb_put_stream_group(struct rdb_out *out, const struct stream_group *g, uint8_t type);
void rdb_put_stream_idmp(struct rdb_out *out, const struct stream_idmp_part *part, uint8_t type);
/* The type, in a file of that version, of a stream whose entry has these flags (ENTRY_STREAM_FLAGS). */
uint8_t rdb_stream_type(uint8_t entry_flags, int version);
/* The lowest version, not below `version`, that holds all of such a stream. */
int rdb_stream_version(uint8_t entry_flags, int version);

/* One that is being read; zero-initialised before each. */
struct rdb_stream {
    struct stream *stream; /* owned; NULL before the first step */
    uint8_t phase;
    bool mends;            /* as of struct rdb_rules; set by the caller */
    uint64_t left;         /* nodes, then groups, then producers to come */
    uint64_t entries;      /* in the nodes that have come */
    struct stream_id last; /* of these entries */
    const char *mended;    /* what was put right, for the log; NULL: nothing */
};
/* Reads up to `budget` nodes, groups and producers; with RDB_DONE the entry is in *out. Each is read whole or
 * not at all. */
enum rdb_status rdb_stream_step(struct rdb_stream *r, uint8_t type, struct slice key, struct rdb_in *in,
                                size_t budget, struct entry **out);
void rdb_stream_drop(struct rdb_stream *r);

#endif
