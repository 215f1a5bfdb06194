/* Full syncs: a snapshot of all data, for every replica that waits for one, without a fork and without the
 * disk.
 *
 *      walk ─► snapshot (server/persist) ─► pieces, counted ─┬─► replica      the walk rests while the slowest of
 *                                                            └─► replica      them has not taken enough
 *
 * What changes meanwhile is in the stream. A Torc gets it at once, in frames between those of the snapshot,
 * and keeps it until it has loaded; so nothing piles up here, however fast clients write. A Redis can only
 * take it behind the snapshot, when it has loaded that: then it waits in the backlog, and writes are slowed
 * down before that is too much. While the snapshot is sent, what may wait grows with the part that is done;
 * while it is loaded, writes go on at a pace that never uses up what is left (backpressure.h).
 *
 *      to a Torc:   $FRAMES ─ S<len> bytes of the snapshot ─ L<len> of the stream ─ S… ─ L… ─ E, then the stream
 *      to a Redis:  $EOF:<mark> ─ the snapshot ─ <mark>, and the stream once it has said REPLCONF ACK
 *      to others:   $<length> ─ the snapshot, made as a file first ─ the stream */
#ifndef TORC_REPL_FULL_SYNC_H
#define TORC_REPL_FULL_SYNC_H

#include "server/persist/backpressure.h"
#include "server/persist/persist.h"
#include "server/persist/snapshot.h"
#include "server/repl/replicas.h"
#include "server/repl/spool.h"

struct full_sync_parts {
    struct io *io;
    struct logger *log;
    struct keyspace *keyspace;
    struct persist *persist;
    struct repl_stream *stream;
    struct replicas *replicas;
    const int *delay_s, *replicas_max; /* how long more replicas are waited for, unless so many are there */
    const bool *delays;
    const int *timeout_s;
    uint64_t (*output_max)(void *net); /* of a replica's connection, before it is closed; 0: none */
    void *net;
};

struct full_sync {
    struct full_sync_parts parts; /* all borrowed */
    struct snapshot *snapshot;    /* under way, or NULL */
    struct spool *spool;          /* the same of one that goes through a file */
    struct snapshot_target target;
    struct spool_events spool_events;
    char mark[41];
    size_t unsent;    /* bytes of pieces that connections still hold */
    int64_t since_us; /* somebody waits since then; 0: nobody does */
    bool aborted;
    struct exec_hold hold;
    struct backpressure backpressure; /* of what waits for those that load */
    bool loads;                       /* somebody does */
    uint64_t begun;                   /* full syncs, counted by replica */
};

void full_sync_init(struct full_sync *f, const struct full_sync_parts *parts, struct exec *exec);
/* At the end of a turn: begins one that is due, between two units. */
void full_sync_turn(struct full_sync *f);
/* Each second: tells those who wait that we live, and drops who takes nothing. */
void full_sync_cron(struct full_sync *f);
static inline bool full_sync_active(const struct full_sync *f) {
    return f->snapshot || f->spool;
}
/* The server ends: true when nothing is left under way. */
bool full_sync_stop(struct full_sync *f);
void full_sync_deinit(struct full_sync *f);

#endif
