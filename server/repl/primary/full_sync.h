/* Full syncs on the primary's side: one snapshot for all replicas that wait for one, without a fork and
 * usually without the disk. full_sync.c describes the wire formats. */
#ifndef TORC_REPL_FULL_SYNC_H
#define TORC_REPL_FULL_SYNC_H

#include "server/persist/backpressure.h"
#include "server/persist/persist.h"
#include "server/persist/snapshot/snapshot.h"
#include "server/repl/primary/catch_up.h"
#include "server/repl/primary/overflow.h"
#include "server/repl/primary/replicas.h"
#include "server/repl/primary/spool.h"

struct full_sync_parts {
    struct io *io;
    struct logger *log;
    struct keyspace *keyspace;
    struct persist *persist;
    struct repl_stream *stream;
    struct replicas *replicas;
    struct catch_up *catch_up;
    const int *delay_s, *replicas_max; /* how long to wait for more replicas, and for how many */
    const bool *delays;                /* repl-diskless-sync: the delay applies */
    const int *timeout_s;
    const bool *appendonly;
    struct resp_pool *pool;
    uint64_t (*output_max)(void *net); /* the hard output limit of a replica; 0: none */
    void *net;
};

struct full_sync {
    struct full_sync_parts parts; /* all borrowed */
    struct snapshot *snapshot;    /* the diskless snapshot in progress, or NULL */
    struct spool *spool;          /* the same for a snapshot that goes through a file; at most one is set */
    struct file_queue *queue;     /* what is unread of the diskless one, which it may outlast; or NULL */
    struct overflow overflow;
    struct snapshot_target target;
    struct spool_events spool_events;
    char mark[41];
    size_t unsent;    /* memory of snapshot chunks that connections still hold */
    size_t queued;    /* the same for the queue */
    int64_t since_us; /* when the first replica began to wait; 0: none waits */
    bool aborted;
    bool any_near;     /* not all readers of the snapshot are at other sites */
    bool is_part;      /* the snapshot is one (common/protocol/snapshot_part.h) */
    int64_t behind_us; /* since when the reader of that part slows down writes; 0: it does not */
    struct backpressure backpressure; /* slows down writes while too much of the stream waits in memory */
    bool any_behind;                  /* a near replica syncs, loads, or has a stream queue */
    uint64_t begun;                   /* full syncs started, one per replica */
};

void full_sync_init(struct full_sync *f, const struct full_sync_parts *parts, struct exec *exec);
/* Call at the end of a turn, between two units of writing. Starts a full sync if one is due. */
void full_sync_turn(struct full_sync *f);
/* Call each second. Sends keepalives to waiting replicas, and disconnects stalled ones. */
void full_sync_cron(struct full_sync *f);
static inline bool full_sync_active(const struct full_sync *f) {
    return f->snapshot || f->spool || f->queue;
}
/* Aborts a full sync at shutdown. Call until it returns true. */
bool full_sync_stop(struct full_sync *f);
void full_sync_deinit(struct full_sync *f);

#endif
