/* A connection on which torc-ctl acts as a replica of Torc, Redis or Valkey: it receives a snapshot, and then
 * optionally the replication stream.
 *
 *      sync_link_open ─► sync_link_request ─► REQUESTED ─► BEGUN ─► SNAPSHOT ─► MARK ─► COMPLETE */
#ifndef TORC_CTL_SYNC_LINK_H
#define TORC_CTL_SYNC_LINK_H

#include "ctl/transfer/rdb_input.h"
#include "ctl/transfer/shards.h"

#define SYNC_MARK_LEN 40

enum sync_state {
    SYNC_REQUESTED,
    SYNC_BEGUN, /* the snapshot's point in time is fixed, and `offset` is its position in the stream */
    SYNC_SNAPSHOT,
    SYNC_MARK, /* a snapshot of unknown length ends with a random mark */
    SYNC_COMPLETE,
};

struct sync_link {
    struct shards *shards;
    const struct shard *shard;
    struct ctl_link link;
    bool follows; /* it wants the stream too */
    enum sync_state state;
    char id[SHARD_ID_LEN + 1]; /* the replication id */
    uint64_t offset;           /* in the stream, behind the last command that was taken */
    char mark[SYNC_MARK_LEN + 1];
    struct buf
        arrived;      /* filled by the event loop, which also runs while a key or command is being handled */
    struct buf input; /* bytes that are being parsed, from `at` on */
    size_t at;
    int64_t heard_us, acked_us;
    struct rdb_input rdb;
    struct resp_parser parser;
    struct resp_arena arena;
};

/* All functions that return false have called ctl_error. */

/* One link for each shard, connected and logged in. `sink` gets the keys in the shard's own slots. Sets
 * *links also on failure. */
bool sync_links_open(struct sync_link **links, struct shards *s, bool follows, const struct key_sink *sink);
void sync_links_close(struct sync_link **links, unsigned count); /* accepts NULL in *links */
/* Sends PSYNC on each. */
void sync_links_request(struct sync_link *links, unsigned count);
/* Handles what has arrived, but goes no further than state `until`. Does not wait. */
bool sync_links_step(struct sync_link *links, unsigned count, enum sync_state until);
bool sync_links_reached(const struct sync_link *links, unsigned count, enum sync_state state);
bool sync_links_have_input(const struct sync_link *links,
                           unsigned count); /* so the caller should not sleep */
struct key_counts sync_links_counts(const struct sync_link *links, unsigned count);

/* In SYNC_COMPLETE: passes the stream's commands that have arrived to `on_command`, up to offset `limit`. A
 * broken connection is resumed if the source still has the missing part. */
bool sync_link_follow(struct sync_link *l, uint64_t limit,
                      bool (*on_command)(void *owner, const struct slice *argv, unsigned argc), void *owner);
/* Tells the source that everything up to `offset` is applied. It sends at most ten messages a second. */
void sync_link_acknowledge(struct sync_link *l);

#endif
