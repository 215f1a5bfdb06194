/* See full_sync.h. */
#include "server/repl/full_sync.h"
#include "common/base/panic.h"
#include "common/io/io_stream.h"
#include "server/keyspace/walk.h"
#include "server/repl/shared_chunk.h"
#include <stdio.h>

#define UNSENT_MAX   ((size_t)4 << 20) /* of pieces: the walk rests beyond it */
#define BEHIND_LEAST ((int64_t)16 << 20)

/* --- who takes part --- */

static unsigned count_in(const struct full_sync *f, enum replica_state state) {
    unsigned count = 0;
    LIST_FOR(at, next, &f->parts.replicas->all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        count += replica->state == state && !(replica->session->flags & SESSION_CLOSE_NOW);
    }
    return count;
}

static void each(struct full_sync *f, enum replica_state state,
                 void (*visit)(struct full_sync *f, struct replica *replica, void *arg), void *arg) {
    LIST_FOR(at, next, &f->parts.replicas->all) {
        struct replica *replica = LIST_OWNER(at, struct replica, link);
        if (replica->state == state && !(replica->session->flags & SESSION_CLOSE_NOW)) visit(f, replica, arg);
    }
}

static bool streams(const struct replica *replica) {
    return replica->knows_eof || replica->knows_frames;
}

static void write_to(const struct replica *replica, const char *bytes, size_t len) {
    resp_raw(&replica->session->reply, bytes, len);
    session_output_pending(replica->session);
}

/* --- pieces --- */

static void send_piece(struct full_sync *f, struct replica *replica, void *arg) {
    struct shared_chunk *piece = arg;
    char head[32];
    if (replica->knows_frames && f->spool == NULL)
        write_to(replica, head, (size_t)snprintf(head, sizeof(head), "S%zu\r\n", shared_chunk_len(piece)));
    shared_chunk_lend(piece, &replica->session->reply);
    replica->unsent += shared_chunk_len(piece); /* a buffer that is refilled as it drains has made progress */
    session_output_pending(replica->session);
}

static void take(void *owner, struct buf *bytes) {
    struct full_sync *f = owner;
    struct shared_chunk *piece = shared_chunk_create(bytes, &f->parts.persist->buffers, &f->unsent);
    each(f, REPLICA_SYNCING, send_piece, piece);
    shared_chunk_release(piece);
}

static bool ready(void *owner) {
    return ((const struct full_sync *)owner)->unsent < UNSENT_MAX;
}

/* --- the end --- */

static void disconnect(struct full_sync *f, struct replica *replica, void *arg) {
    session_close(replica->session, false);
}

static void goes_online(struct full_sync *f, struct replica *replica) {
    char name[IO_ADDR_TEXT_MAX + 16];
    replica->state = REPLICA_ONLINE;
    replica->acked_us = io_now_us(f->parts.io);
    log_notice(f->parts.log, "Synchronization with replica %s succeeded",
               replica_name(f->parts.replicas, replica, name));
}

static void complete(struct full_sync *f, struct replica *replica, void *arg) {
    char name[IO_ADDR_TEXT_MAX + 16];
    replica_name(f->parts.replicas, replica, name);
    if (f->spool == NULL && replica->knows_frames) {
        write_to(replica, "E\r\n", 3);
        goes_online(f, replica);
    } else if (f->spool == NULL) {
        write_to(replica, f->mark, 40);
        replica->state = REPLICA_LOADING;
        f->loads = true;
        log_notice(f->parts.log,
                   "Streamed RDB transfer with replica %s succeeded (socket). Waiting for REPLCONF ACK from "
                   "replica to enable streaming",
                   name);
    } else {
        goes_online(f, replica);
    }
    if (replica->snapshot_only) session_close(replica->session, true);
}

static void ended(struct full_sync *f, const char *error) {
    if (error) {
        log_warning(f->parts.log, "Background transfer error: %s", error);
        each(f, REPLICA_SYNCING, disconnect, NULL);
    } else {
        log_notice(f->parts.log, "Full sync: the snapshot is complete, %u replicas still up.",
                   count_in(f, REPLICA_SYNCING));
        each(f, REPLICA_SYNCING, complete, NULL);
        log_notice(f->parts.log, "Background RDB transfer terminated with success");
    }
    f->snapshot = NULL;
    f->spool = NULL;
    f->aborted = false;
    persist_hold(f->parts.persist, PERSIST_SYNC, false);
    f->parts.persist->sending = false;
}

static void snapshot_done(void *owner, const char *error) {
    ended(owner, error);
}

/* --- writes are slowed down for who can take them only behind the snapshot --- */

static void note_behind(struct full_sync *f, struct replica *replica, void *arg) {
    uint64_t *behind = arg, missing = f->parts.stream->applied - replica->sent;
    if (!replica->knows_frames && missing > *behind) *behind = missing;
}

/* Twice as much is never reached. All of it is given to the connection at once, which must bear that. */
static int64_t behind_max(const struct full_sync *f) {
    int64_t max = persist_buffer_max(f->parts.persist), output = (int64_t)f->parts.output_max(f->parts.net);
    if (max < BEHIND_LEAST) max = BEHIND_LEAST;
    return output && output / 10 * 4 < max ? output / 10 * 4 : max;
}

static bool waits_too_much(struct full_sync *f) {
    uint64_t behind = 0;
    each(f, REPLICA_SYNCING, note_behind, &behind);
    size_t total = 1, keys = f->snapshot ? snapshot_keys(f->snapshot, &total) : 0;
    double part = total ? (double)keys / (double)total : 1;
    return (double)behind > (double)behind_max(f) * (0.25 + 0.75 * part);
}

static int64_t loaders_miss(struct full_sync *f) {
    uint64_t behind = 0;
    each(f, REPLICA_LOADING, note_behind, &behind);
    return (int64_t)behind;
}

static bool has_backpressure(void *owner) {
    struct full_sync *f = owner;
    if (unlikely(f->loads) && backpressure_blocks_writes(&f->backpressure, loaders_miss(f), behind_max(f)))
        return true;
    return unlikely(full_sync_active(f)) && waits_too_much(f);
}

static void look_at_loaders(struct full_sync *f) {
    backpressure_update(&f->backpressure, loaders_miss(f), behind_max(f));
    f->loads = count_in(f, REPLICA_LOADING) > 0;
}

static bool holds(void *owner, const struct database *db, struct slice key) {
    return true;
}

/* --- the beginning --- */

static void say_length(struct full_sync *f, struct replica *replica, void *arg) {
    char head[32];
    write_to(replica, head, (size_t)snprintf(head, sizeof(head), "$%lld\r\n", *(const long long *)arg));
}

static void length_known(void *owner, int64_t bytes) {
    long long length = bytes;
    each(owner, REPLICA_SYNCING, say_length, &length);
}

/* Everybody who can take part now has the same place in the stream. */
static void enrol(struct full_sync *f, struct replica *replica, void *arg) {
    bool streamed = *(const bool *)arg;
    const struct repl_stream *stream = f->parts.stream;
    char line[128];
    int len = 0;
    if (streams(replica) != streamed) return;
    replica->state = REPLICA_SYNCING;
    replica->sent = stream->applied;
    replica->moved_us = io_now_us(f->parts.io);
    if (replica->knows_psync)
        len = snprintf(line, sizeof(line), "+FULLRESYNC %s %llu\r\n", stream->id,
                       (unsigned long long)stream->applied);
    if (streamed && replica->knows_frames)
        len += snprintf(line + len, sizeof(line) - (size_t)len, "$FRAMES\r\n");
    else if (streamed)
        len += snprintf(line + len, sizeof(line) - (size_t)len, "$EOF:%s\r\n", f->mark);
    write_to(replica, line, (size_t)len);
    f->begun++;
}

static void begin(struct full_sync *f) {
    const struct full_sync_parts *parts = &f->parts;
    bool streamed = false;
    LIST_FOR(at, next, &parts->replicas->all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        streamed |= replica->state == REPLICA_WAITING && streams(replica);
    }
    if (!parts->stream->follows) parts->stream->db = -1; /* the replicas begin with database 0 */
    rng_hex(&parts->keyspace->rng, f->mark, 40);
    log_notice(parts->log, "Starting BGSAVE for SYNC with target: %s",
               streamed ? "replicas sockets" : "disk");
    each(f, REPLICA_WAITING, enrol, &streamed);
    struct snapshot_conf conf;
    persist_snapshot_conf(parts->persist, &conf);
    conf.folder = *parts->persist->folder;
    persist_hold(parts->persist, PERSIST_SYNC, true);
    parts->persist->sending = true;
    if (streamed) {
        conf.target = &f->target;
        f->snapshot = snapshot_begin(&conf, snapshot_done, f);
    } else {
        f->spool = spool_begin(&conf, &f->spool_events);
    }
    log_notice(parts->log, "Background RDB transfer started");
}

static void abort_it(struct full_sync *f, const char *reason) {
    if (f->aborted) return;
    f->aborted = true;
    if (f->snapshot)
        snapshot_abort(f->snapshot, reason);
    else
        spool_abort(f->spool, reason);
}

/* More of them may come soon: a snapshot is for all who are there when it begins. */
static bool is_time(struct full_sync *f, unsigned waiting) {
    int64_t now_us = io_now_us(f->parts.io);
    if (f->since_us == 0) f->since_us = now_us;
    int max = *f->parts.replicas_max;
    if (!*f->parts.delays || *f->parts.delay_s == 0 || (max && waiting >= (unsigned)max)) return true;
    return now_us - f->since_us >= (int64_t)*f->parts.delay_s * 1000000;
}

void full_sync_turn(struct full_sync *f) {
    if (unlikely(f->loads) || unlikely(f->backpressure.bytes)) look_at_loaders(f);
    if (unlikely(f->spool != NULL)) spool_turn(f->spool);
    if (unlikely(full_sync_active(f))) {
        const char *reason = persist_must_end(f->parts.persist);
        if (count_in(f, REPLICA_SYNCING) == 0 && !f->aborted) {
            log_notice(f->parts.log, "Full sync: the last replica dropped, aborting the snapshot.");
            abort_it(f, "no replica waits for it any more");
        } else if (reason && f->snapshot) {
            abort_it(f, reason);
        }
        return;
    }
    if (likely(f->parts.replicas->count == 0)) {
        f->since_us = 0;
        return;
    }
    unsigned waiting = count_in(f, REPLICA_WAITING);
    if (waiting == 0) {
        f->since_us = 0;
        return;
    }
    if (!is_time(f, waiting) || !persist_is_idle(f->parts.persist)) return;
    f->since_us = 0;
    begin(f);
}

/* --- while it lasts --- */

static void keep_alive(struct full_sync *f, struct replica *replica, void *arg) {
    write_to(replica, "\n", 1);
}

static void look_at_progress(struct full_sync *f, struct replica *replica, void *arg) {
    int64_t now_us = io_now_us(f->parts.io);
    size_t unsent = f->parts.replicas->parts.unsent(replica->session);
    if (unsent < replica->unsent || unsent == 0) replica->moved_us = now_us;
    replica->unsent = unsent;
    replica->owed = replica->knows_frames ? 0 : f->parts.stream->applied - replica->sent;
    session_output_pending(replica->session); /* its limit is looked at */
    if (now_us - replica->moved_us <= (int64_t)*f->parts.timeout_s * 1000000) return;
    char name[IO_ADDR_TEXT_MAX + 16];
    log_warning(f->parts.log, "Disconnecting timedout replica (full sync): %s",
                replica_name(f->parts.replicas, replica, name));
    session_close(replica->session, false);
}

void full_sync_cron(struct full_sync *f) {
    each(f, REPLICA_WAITING, keep_alive, NULL);
    each(f, REPLICA_SYNCING, look_at_progress, NULL);
}

/* --- life --- */

void full_sync_init(struct full_sync *f, const struct full_sync_parts *parts, struct exec *exec) {
    f->parts = *parts;
    f->target = (struct snapshot_target){f, ready, take};
    f->spool_events = (struct spool_events){f, length_known, take, ready, snapshot_done};
    f->hold = (struct exec_hold){.owner = f, .active = has_backpressure, .holds = holds};
    exec_add_hold(exec, &f->hold);
    backpressure_init(&f->backpressure, parts->io);
}

void full_sync_deinit(struct full_sync *f) {
    backpressure_deinit(&f->backpressure);
}

bool full_sync_stop(struct full_sync *f) {
    if (full_sync_active(f)) abort_it(f, "the server ends");
    return !full_sync_active(f);
}
