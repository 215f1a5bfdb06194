/* An RDB that arrives in pieces over a connection, read into a shadow of the keyspace while the old data is
 * served.
 *
 *      bytes ──► rdb_receiver_add ──► window ──► rdb_receiver_step (slices) ──► shadow (server/keyspace/shadow.h)
 *
 * The owner stops the connection while rdb_receiver_is_full says so. */
#ifndef TORC_PERSIST_RDB_RECEIVER_H
#define TORC_PERSIST_RDB_RECEIVER_H

#include "common/base/log.h"
#include "common/base/slice.h"
#include "server/keyspace/shadow.h"
#include "server/persist/stream_point.h"

struct rdb_receiver;

struct rdb_receiver_conf {
    struct keyspace *keyspace; /* borrowed, as is the next */
    struct logger *log;
    bool checksum;           /* is looked at */
    const int *key_delay_us; /* borrowed; for tests: a rest after each key */
    /* A function library: borrowed during the call. */
    void (*function)(void *owner, struct slice library);
    const struct script_store *scripts; /* borrowed; NULL: they are passed over */
    void *owner;
};

enum rdb_receiver_state { RDB_RECEIVER_MORE, RDB_RECEIVER_STARVED, RDB_RECEIVER_DONE, RDB_RECEIVER_FAILED };

struct rdb_receiver *rdb_receiver_create(const struct rdb_receiver_conf *conf);
void rdb_receiver_destroy(struct rdb_receiver **a);
void rdb_receiver_add(struct rdb_receiver *a, const char *bytes, size_t len);
bool rdb_receiver_is_full(const struct rdb_receiver *a);
/* A slice of work. RDB_RECEIVER_STARVED: it waits for bytes. */
enum rdb_receiver_state rdb_receiver_step(struct rdb_receiver *a, int64_t now_us);
const char *rdb_receiver_error(const struct rdb_receiver *a);
/* After RDB_RECEIVER_DONE: bytes behind the end, borrowed until it is destroyed. */
struct slice rdb_receiver_rest(const struct rdb_receiver *a);
/* What was read: the caller's from now on. */
struct shadow *rdb_receiver_take(struct rdb_receiver *a);
uint64_t rdb_receiver_keys(const struct rdb_receiver *a);
/* The memory that the data had where it comes from; 0: not told yet. */
uint64_t rdb_receiver_used_mem(const struct rdb_receiver *a);
/* The place in the stream that the file itself names. */
const struct stream_point *rdb_receiver_point(const struct rdb_receiver *a);

#endif
