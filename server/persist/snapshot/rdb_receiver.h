/* Loads an RDB file that arrives in pieces over a connection. The keys go into a shadow keyspace
 * (server/keyspace/background/shadow.h), so the old data can be served meanwhile.
 *
 *      bytes ──► rdb_receiver_add ──► window ──► rdb_receiver_step (in slices) ──► shadow
 *
 * The owner stops reading from the connection while rdb_receiver_is_full is true. */
#ifndef TORC_PERSIST_RDB_RECEIVER_H
#define TORC_PERSIST_RDB_RECEIVER_H

#include "common/base/log.h"
#include "common/base/slice.h"
#include "common/io/io.h"
#include "server/keyspace/background/shadow.h"
#include "server/persist/files/stream_point.h"
#include "server/rdb/rdb_in.h"

struct rdb_receiver;

struct rdb_receiver_conf {
    struct keyspace *keyspace; /* borrowed, as are the next two */
    struct io *io;
    struct logger *log;
    bool checksum;           /* verify the checksum */
    const int *key_delay_us; /* borrowed; for tests: a rest after each key */
};

enum rdb_receiver_state { RDB_RECEIVER_MORE, RDB_RECEIVER_STARVED, RDB_RECEIVER_DONE, RDB_RECEIVER_FAILED };

struct rdb_receiver *rdb_receiver_create(const struct rdb_receiver_conf *conf);
void rdb_receiver_destroy(struct rdb_receiver **r);
void rdb_receiver_add(struct rdb_receiver *r, const char *bytes, size_t len);
bool rdb_receiver_is_full(const struct rdb_receiver *r);
/* Does one slice of work. RDB_RECEIVER_STARVED means that more input is needed. */
enum rdb_receiver_state rdb_receiver_step(struct rdb_receiver *r);
/* Whether key-load-delay holds the next step back. A timer wakes the loop at the end of the rest. */
bool rdb_receiver_rests(const struct rdb_receiver *r);
const char *rdb_receiver_error(const struct rdb_receiver *r);
/* RDB_DAMAGED, unless a sound snapshot was refused. */
enum rdb_cause rdb_receiver_cause(const struct rdb_receiver *r);
/* After RDB_RECEIVER_DONE: the bytes that followed the file, borrowed until the receiver is destroyed. */
struct slice rdb_receiver_rest(const struct rdb_receiver *r);
/* After RDB_RECEIVER_DONE: passes ownership of the loaded data to the caller. */
struct shadow *rdb_receiver_take(struct rdb_receiver *r);
uint64_t rdb_receiver_keys(const struct rdb_receiver *r);
/* Whether a key has arrived, or a part of one. */
bool rdb_receiver_has_data(const struct rdb_receiver *r);
/* The sender's memory use, from the used-mem aux field; 0 until that has been read. */
uint64_t rdb_receiver_used_mem(const struct rdb_receiver *r);
/* The replication position that is stored in the file. */
const struct stream_point *rdb_receiver_point(const struct rdb_receiver *r);

#endif
