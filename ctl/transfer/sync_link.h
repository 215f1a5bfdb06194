/* A connection on which torc-ctl receives a snapshot of Torc, Redis or Valkey, and then optionally the
 * replication stream. It acknowledges no write, so that the server takes it for no copy of its data.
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
    struct shard *shard;
    struct ctl_link link;
    bool follows; /* it wants the stream too */
    bool is_lost; /* the stream has ended, and all that had arrived is handled */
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
 * broken connection is no failure, but sets is_lost. */
bool sync_link_follow(struct sync_link *l, uint64_t limit,
                      bool (*on_command)(void *owner, const struct slice *argv, unsigned argc), void *owner);
/* Call it often. Shows the server that the link is alive, at most ten times a second. */
void sync_link_keep_alive(struct sync_link *l);
/* Closes the connection, and sets is_lost. */
void sync_link_drop(struct sync_link *l, const char *why);

enum sync_resumption {
    SYNC_RESUMED,
    SYNC_NOT_NOW,         /* link.why has the reason, as for the next */
    SYNC_REFUSED,         /* the server no longer allows replication */
    SYNC_NO_COMMON_STREAM /* it lacks the stream from `offset` on */
};
/* Connects a lost link to its shard's present address, and asks for the rest of the stream. */
enum sync_resumption sync_link_resume(struct sync_link *l);

#endif
