/* Full syncs, as the primary sends them.
 *
 *      keyspace walk ─► snapshot (server/persist) ─► shared chunks ─┬─► replica
 *                                                                   └─► replica
 *
 * The walk pauses while the slowest replica has too much left to receive. Writes that happen meanwhile go
 * into the replication stream. A Torc replica receives them at once, in frames between those of the
 * snapshot, and buffers them until it has loaded. A Redis replica can take the stream only after it has
 * loaded the snapshot.
 *
 * What writers add meanwhile for a slow reader goes to disk (overflow.c). Backpressure slows them down only
 * when the rest fills the memory (server/persist/backpressure.h).
 *
 * The snapshot of a catch-up (catch_up.c) is for one replica, and leaves out the keys that it has.
 *
 * Valkey cannot read the RDB versions that Redis introduced after 7.2, so its replicas get a snapshot of
 * their own, in its format.
 *
 *      to Torc:    $FRAMES ─ S<len> snapshot bytes ─ L<len> stream bytes ─ S… ─ L… ─ E ─ the stream
 *      to Redis:   $EOF:<mark> ─ the snapshot ─ <mark> ─ the stream, after the first REPLCONF ACK
 *      to a proxy: a part of a snapshot of all shards (common/protocol/snapshot_part.h)
 *      to others:  $<length> ─ the snapshot, written to a file first (spool.h) ─ the stream */
#include "server/repl/primary/full_sync.h"
#include "common/base/panic.h"
#include "common/io/io_stream.h"
#include "server/keyspace/walk.h"
#include "server/rdb/rdb_format.h"
#include "server/repl/primary/shared_chunk.h"
#include <stdio.h>
#include <sys/param.h>

#define QUEUE_AHEAD   ((size_t)1 << 20) /* what the walk may leave for the queue to write */
#define DISK_STALL_US 1000000
#define BEHIND_MAX_US 1000000
#define LAG_MAX_FLOOR ((int64_t)8 << 20)

/* --- the replicas of a full sync --- */

static unsigned count_in(const struct full_sync *f, enum replica_state state) {
    unsigned count = 0;
    LIST_EACH(const struct replica, replica, &f->parts.replicas->all, link) {
        count += replica->state == state && !(replica->session->flags & SESSION_CLOSE_NOW);
    }
    return count;
}

static void each(struct full_sync *f, enum replica_state state,
                 void (*visit)(struct full_sync *f, struct replica *replica, void *arg), void *arg) {
    LIST_EACH(struct replica, replica, &f->parts.replicas->all, link) {
        if (replica->state == state && !(replica->session->flags & SESSION_CLOSE_NOW)) visit(f, replica, arg);
    }
}

static unsigned count_waiting(const struct full_sync *f, enum catch_up_state catch_up) {
    unsigned count = 0;
    LIST_EACH(const struct replica, replica, &f->parts.replicas->all, link) {
        count += replica->state == REPLICA_WAITING && replica->catch_up == catch_up &&
                 !(replica->session->flags & SESSION_CLOSE_NOW);
    }
    return count;
}

static bool accepts_diskless(const struct replica *replica) {
    return replica->capa_eof || replica->capa_frames;
}

/* Torc announces a version of Valkey too, but needs the format that loses nothing. */
static bool needs_valkey_format(const struct replica *replica) {
    return replica->reads_valkey_format && !replica->capa_frames;
}

static enum rdb_reader_kind reader_of(const struct full_sync *f, const struct replica *replica) {
    if (replica->capa_frames || replica->is_tool) return RDB_FOR_OLDER;
    return rdb_reader_or(f->parts.persist->conf.rdb_reader,
                         replica->is_newer_reader ? RDB_FOR_NEWER : RDB_FOR_OLDER);
}

static void write_to(const struct replica *replica, const char *bytes, size_t len) {
    resp_raw(replica_output(replica), bytes, len);
    session_output_pending(replica->session);
}

/* The memory of a replica's stream at which writes are slowed down. It never reaches twice this value,
 * which must stay below the output limit. */
static int64_t lag_max(const struct full_sync *f) {
    int64_t max = persist_sync_buffer_max(f->parts.persist),
            output = (int64_t)f->parts.output_max(f->parts.net);
    if (max < LAG_MAX_FLOOR) max = LAG_MAX_FLOOR;
    return output && output / 10 * 4 < max ? output / 10 * 4 : max;
}

/* --- snapshot chunks --- */

static void send_chunk(struct full_sync *f, struct replica *replica, void *arg) {
    struct shared_chunk *chunk = arg;
    char head[32];
    if (replica->capa_frames && f->spool == NULL)
        write_to(replica, head, (size_t)snprintf(head, sizeof(head), "S%zu\r\n", shared_chunk_len(chunk)));
    shared_chunk_lend(chunk, replica_output(replica));
    /* A buffer that is refilled as it drains has made progress. */
    if (!replica->far) replica->unsent += shared_chunk_len(chunk);
    session_output_pending(replica->session);
}

static void send_piece(void *owner, struct buf *bytes) {
    struct full_sync *f = owner;
    struct shared_chunk *chunk = shared_chunk_create(bytes, &f->parts.persist->buffers, &f->unsent);
    each(f, REPLICA_SYNCING, send_chunk, chunk);
    shared_chunk_release(chunk);
}

static void send_queued(void *owner, struct slice bytes) {
    struct full_sync *f = owner;
    struct buf piece = {0};
    struct mem_account *outer = mem_account_enter(&f->parts.persist->buffers);
    buf_append_slice(&piece, bytes);
    mem_account_enter(outer);
    send_piece(f, &piece);
}

/* The connections get no more than this. */
static size_t unsent_max(const struct full_sync *f) {
    return (size_t)MIN(OVERFLOW_ABOVE_BYTES, persist_sync_buffer_max(f->parts.persist) / 2);
}

static bool readers_want_more(const struct full_sync *f) {
    return f->unsent <= unsent_max(f) / 4;
}

static bool has_queued(const struct full_sync *f) {
    return f->queue && file_queue_bytes(f->queue);
}

/* One long value alone is no reason to use the disk, if the memory and the output limit allow it. */
static bool must_queue(const struct full_sync *f, const struct buf *piece) {
    return has_queued(f) ||
           (f->any_near && (f->unsent > unsent_max(f) || (int64_t)piece->cap > lag_max(f) / 4));
}

static void take(void *owner, struct buf *bytes) {
    struct full_sync *f = owner;
    if (!must_queue(f, bytes)) {
        send_piece(f, bytes);
        return;
    }
    if (f->queue == NULL) f->queue = overflow_create_queue(&f->overflow, send_queued, f);
    struct shared_chunk *chunk = shared_chunk_create(bytes, &f->parts.persist->buffers, &f->queued);
    shared_chunk_lend(chunk, file_queue_input(f->queue));
    shared_chunk_release(chunk);
}

static bool is_link_congested(const struct full_sync *f, const struct replica *replica) {
    if (replica->far->spool) return site_link_spool_memory(replica->far) > SITE_LINK_UNSENT_MAX;
    return f->parts.replicas->parts.unsent(replica->session) > SITE_LINK_UNSENT_MAX;
}

/* A link to another site sets the walk's pace only while that holds up neither writes nor a replica at this
 * site. Otherwise its output grows, up to the output limit. */
static bool waits_for_far_replica(const struct full_sync *f) {
    bool is_congested = false;
    LIST_EACH(const struct replica, replica, &f->parts.replicas->all, link) {
        if (replica->state != REPLICA_SYNCING && replica->state != REPLICA_WAITING) continue;
        if (!replica->far && !replica->is_tool) return false;
        is_congested |= replica->far && is_link_congested(f, replica);
    }
    const struct persist *p = f->parts.persist;
    return is_congested &&
           persist_buffer_bytes(p) < MIN(persist_buffer_max(p), persist_sync_buffer_max(p)) / 2;
}

/* Old values that wait behind a large one, and copies of large ones, leave memory only as the walk goes on.
 * So it then runs at the disk's pace. */
static bool walk_must_go_on(const struct full_sync *f) {
    const struct persist *p = f->parts.persist;
    size_t bytes = (size_t)persist_buffer_bytes(p) + walk_kept_bytes(p->keyspace->walk);
    return f->snapshot && f->any_near && bytes > f->unsent + f->queued + unsent_max(f) / 4 * 3 &&
           (f->queue == NULL || file_queue_memory_bytes(f->queue) < QUEUE_AHEAD);
}

static bool ready(void *owner) {
    const struct full_sync *f = owner;
    if (f->parts.replicas->far_count && waits_for_far_replica(f)) return false;
    return (readers_want_more(f) && !has_queued(f)) || walk_must_go_on(f);
}

/* --- completion --- */

static void disconnect(struct full_sync *f, struct replica *replica, void *arg) {
    session_close(replica->session, false);
}

static void set_online(struct full_sync *f, struct replica *replica) {
    char name[IO_ADDR_TEXT_MAX + 16];
    replica->state = REPLICA_ONLINE;
    replica->acked_us = io_now_us(f->parts.io);
    log_notice(f->parts.log, "Synchronization with replica %s succeeded",
               replica_name(f->parts.replicas, replica, name));
}

static void complete(struct full_sync *f, struct replica *replica, void *arg) {
    char name[IO_ADDR_TEXT_MAX + 16];
    replica_name(f->parts.replicas, replica, name);
    if (f->spool == NULL && replica->capa_frames) {
        if (replica->catch_up) catch_up_send_selection(f->parts.catch_up, replica);
        replica->catch_up = CATCH_UP_NO;
        write_to(replica, "E\r\n", 3);
        if (replica->far && replica->far->spool) { /* the snapshot may need hours to arrive */
            replica->state = REPLICA_LOADING;
            replica->acked_us = io_now_us(f->parts.io);
        } else {
            set_online(f, replica);
        }
    } else if (f->spool == NULL) {
        if (replica->part == NULL) write_to(replica, f->mark, 40);
        replica->state = REPLICA_LOADING;
        log_notice(f->parts.log,
                   "Streamed RDB transfer with replica %s succeeded (socket). Waiting for REPLCONF ACK from "
                   "replica to enable streaming",
                   name);
    } else {
        set_online(f, replica);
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
    if (f->queue) file_queue_destroy(&f->queue);
    f->spool = NULL;
    f->aborted = f->is_part = false;
    f->behind_us = 0;
    persist_hold(f->parts.persist, PERSIST_SYNC, false);
    f->parts.persist->sending = false;
}

static void snapshot_done(void *owner, const char *error) {
    struct full_sync *f = owner;
    f->snapshot = NULL;
    if (error == NULL && f->aborted) error = "it was aborted";
    if (error || !has_queued(f)) ended(f, error);
}

/* --- the stream of near replicas that have not caught up --- */

static bool is_behind(const struct replica *replica) {
    if (replica->far || replica->snapshot_only || (replica->session->flags & SESSION_CLOSE_NOW)) return false;
    return replica->state == REPLICA_SYNCING || replica->state == REPLICA_LOADING || replica->stream_queue;
}

static bool stream_waits_for(const struct replica *replica) {
    return replica->stream_queue || (!replica->capa_frames && !replica->snapshot_only);
}

static bool disk_takes_more(const struct file_queue *queue) {
    return queue && !file_queue_is_full(queue) && file_queue_busy_us(queue) < DISK_STALL_US;
}

/* After its sync, writes wait only for the disk. A replica that stays too slow meets the output limit. */
static int64_t largest_lag(const struct full_sync *f) {
    uint64_t lag = 0;
    LIST_EACH(const struct replica, replica, &f->parts.replicas->all, link) {
        if (!is_behind(replica) || !stream_waits_for(replica)) continue;
        if (replica->state != REPLICA_ONLINE || disk_takes_more(replica->stream_queue))
            lag = MAX(lag, overflow_stream_memory(replica));
    }
    return (int64_t)lag;
}

static bool has_backpressure(void *owner) {
    struct full_sync *f = owner;
    return unlikely(f->any_behind) &&
           backpressure_blocks_writes(&f->backpressure, largest_lag(f), lag_max(f));
}

static void streams_turn(struct full_sync *f) {
    f->any_behind = false;
    LIST_EACH(struct replica, replica, &f->parts.replicas->all, link) {
        if (!is_behind(replica)) continue;
        f->any_behind = true;
        overflow_stream_turn(&f->overflow, replica, lag_max(f), f->unsent);
    }
    backpressure_update(&f->backpressure, largest_lag(f), lag_max(f));
}

/* A replica is worth slowing down writes, but a client of the proxy is not. */
static bool part_is_too_slow(struct full_sync *f) {
    const struct persist *p = f->parts.persist;
    int64_t now_us = io_now_us(f->parts.io), bytes = persist_buffer_bytes(p) - p->longest;
    if (ready(f) || disk_takes_more(f->queue) || bytes <= persist_buffer_max(p) ||
        bytes <= persist_sync_buffer_max(p))
        f->behind_us = 0;
    else if (f->behind_us == 0)
        f->behind_us = now_us;
    return f->behind_us && now_us - f->behind_us > BEHIND_MAX_US;
}

/* --- start --- */

static void send_length(struct full_sync *f, struct replica *replica, void *arg) {
    char head[32];
    write_to(replica, head, (size_t)snprintf(head, sizeof(head), "$%lld\r\n", *(const long long *)arg));
}

static void length_known(void *owner, int64_t bytes) {
    long long length = bytes;
    each(owner, REPLICA_SYNCING, send_length, &length);
}

struct format {
    bool streamed, valkey;
    bool has_reader; /* the first replica that is enrolled decides */
    enum rdb_reader_kind reader;
    const struct snapshot_part *part; /* of its only replica, or NULL */
    enum catch_up_state catch_up;     /* of its replicas: CATCH_UP_NO or CATCH_UP_READY */
};

static void note_near(struct full_sync *f, struct replica *replica, void *arg) {
    *(bool *)arg |= !replica->far;
}

/* Replicas that need another format wait for the next snapshot. */
static struct format choose_format(const struct full_sync *f) {
    struct format format = {.streamed = false, .valkey = true};
    if (count_waiting(f, CATCH_UP_READY))
        return (struct format){.streamed = true, .catch_up = CATCH_UP_READY};
    LIST_EACH(const struct replica, replica, &f->parts.replicas->all, link) {
        if (replica->state != REPLICA_WAITING || (replica->session->flags & SESSION_CLOSE_NOW)) continue;
        if (replica->catch_up) continue;
        if (replica->part)
            return (struct format){
                .streamed = true, .valkey = needs_valkey_format(replica), .part = replica->part};
        if (accepts_diskless(replica) && !format.streamed)
            format = (struct format){.streamed = true, .valkey = true};
        if (accepts_diskless(replica) == format.streamed) format.valkey &= needs_valkey_format(replica);
    }
    return format;
}

/* Adds a waiting replica to this full sync, if it accepts the format. All of them start at the same
 * offset. */
static void enrol(struct full_sync *f, struct replica *replica, void *arg) {
    struct format *format = arg;
    bool streamed = format->streamed;
    const struct repl_stream *stream = f->parts.stream;
    char line[128];
    int len = 0;
    if (accepts_diskless(replica) != streamed || needs_valkey_format(replica) != format->valkey) return;
    if (replica->catch_up != format->catch_up || replica->part != format->part) return;
    if (format->has_reader && reader_of(f, replica) != format->reader) return;
    format->has_reader = true;
    format->reader = reader_of(f, replica);
    if (replica->catch_up) write_to(replica, "+DIFFERENCE\r\n", 13);
    replica->state = REPLICA_SYNCING;
    replica->sent = stream->applied;
    replica->moved_us = io_now_us(f->parts.io);
    if (replica->used_psync)
        len = snprintf(line, sizeof(line), "+FULLRESYNC %s %llu\r\n", stream->id,
                       (unsigned long long)stream->applied);
    if (streamed && replica->capa_frames)
        len += snprintf(line + len, sizeof(line) - (size_t)len, "$FRAMES\r\n");
    else if (streamed && replica->part == NULL)
        len += snprintf(line + len, sizeof(line) - (size_t)len, "$EOF:%s\r\n", f->mark);
    write_to(replica, line, (size_t)len);
    f->begun++;
}

static void send_version(struct full_sync *f, struct replica *replica, void *arg) {
    char line[32];
    write_to(replica, line, (size_t)snprintf(line, sizeof(line), ":%d\r\n", snapshot_version(f->snapshot)));
}

static void note_tool(struct full_sync *f, struct replica *replica, void *only_tools) {
    *(bool *)only_tools &= replica->is_tool;
}

static void begin(struct full_sync *f) {
    const struct full_sync_parts *parts = &f->parts;
    struct format format = choose_format(f);
    must(!full_sync_active(f));
    if (!parts->stream->follows) parts->stream->db = -1; /* the replicas begin with database 0 */
    rng_hex(&parts->keyspace->rng, f->mark, 40);
    log_notice(parts->log, "Starting BGSAVE for SYNC with target: %s",
               format.streamed ? "replicas sockets" : "disk");
    each(f, REPLICA_WAITING, enrol, &format);
    struct snapshot_conf conf;
    persist_snapshot_conf(parts->persist, &conf);
    conf.folder = *parts->persist->folder;
    conf.omits_receipts = true;
    each(f, REPLICA_SYNCING, note_tool, &conf.omits_receipts);
    f->any_behind = true;
    f->any_near = false;
    each(f, REPLICA_SYNCING, note_near, &f->any_near);
    conf.compress &= f->any_near; /* a site link compresses plain values better */
    persist_hold(parts->persist, PERSIST_SYNC, true);
    parts->persist->sending = true;
    if (format.valkey) conf.version = RDB_VERSION_VALKEY;
    conf.reader = format.reader;
    if (format.streamed) {
        conf.target = &f->target;
        conf.queue_bytes = MAX(unsent_max(f) / 4, 1);
        conf.part = format.part;
        f->is_part = format.part != NULL;
        f->snapshot = snapshot_begin(&conf, snapshot_done, f);
        if (f->is_part) each(f, REPLICA_SYNCING, send_version, NULL);
        if (format.catch_up) catch_up_begin_snapshot(parts->catch_up);
    } else {
        f->spool = spool_begin(&conf, &f->spool_events);
    }
    log_notice(parts->log, "Background RDB transfer started");
}

static void abort_sync(struct full_sync *f, const char *reason) {
    if (f->aborted) return;
    f->aborted = true;
    if (f->snapshot)
        snapshot_abort(f->snapshot, reason);
    else if (f->spool)
        spool_abort(f->spool, reason);
    else
        ended(f, reason);
}

static void drain_queue(struct full_sync *f) {
    while (file_queue_has_work(f->queue, readers_want_more(f))) {
        if (overflow_step(&f->overflow, f->queue, readers_want_more(f))) continue;
        abort_sync(f, "its temporary file cannot be read");
        return;
    }
    if (f->snapshot == NULL && !has_queued(f)) ended(f, NULL);
}

static void note_no_delay(struct full_sync *f, struct replica *replica, void *arg) {
    *(bool *)arg |= replica->no_delay;
}

/* Whether the delay is over. A snapshot serves only the replicas that wait when it starts, so it pays to
 * wait for more. */
static bool delay_is_over(struct full_sync *f, unsigned waiting) {
    int64_t now_us = io_now_us(f->parts.io);
    if (f->since_us == 0) f->since_us = now_us;
    int max = *f->parts.replicas_max;
    bool no_delay = false;
    each(f, REPLICA_WAITING, note_no_delay, &no_delay);
    if (no_delay) return true;
    if (!*f->parts.delays || *f->parts.delay_s == 0 || (max && waiting >= (unsigned)max)) return true;
    return now_us - f->since_us >= (int64_t)*f->parts.delay_s * 1000000;
}

void full_sync_turn(struct full_sync *f) {
    if (unlikely(f->any_behind)) streams_turn(f);
    if (unlikely(f->spool != NULL)) spool_turn(f->spool);
    if (unlikely(full_sync_active(f))) {
        const char *reason = persist_must_end(f->parts.persist);
        if (f->is_part && part_is_too_slow(f))
            reason = "the proxy's client reads too slowly for snapshot-buffer-max";
        if (f->parts.persist->wanted == PERSIST_SHUTDOWN) each(f, REPLICA_SYNCING, disconnect, NULL);
        if (count_in(f, REPLICA_SYNCING) == 0 && !f->aborted) {
            log_notice(f->parts.log, "Full sync: the last replica dropped, aborting the snapshot.");
            abort_sync(f, "no replica waits for it any more");
        } else if (reason && f->snapshot) {
            abort_sync(f, reason);
        }
        if (f->queue && !f->aborted) drain_queue(f);
        return;
    }
    if (likely(f->parts.replicas->count == 0)) {
        f->since_us = 0;
        return;
    }
    if (count_waiting(f, CATCH_UP_READY) && persist_is_idle(f->parts.persist)) {
        begin(f);
        return;
    }
    unsigned waiting = count_waiting(f, CATCH_UP_NO);
    if (waiting == 0) {
        f->since_us = 0;
        return;
    }
    if (!delay_is_over(f, waiting) || !persist_is_idle(f->parts.persist)) return;
    f->since_us = 0;
    begin(f);
}

/* --- timeouts and keepalives --- */

static void keep_alive(struct full_sync *f, struct replica *replica, void *arg) {
    if (replica->part == NULL) write_to(replica, "\n", 1);
}

static void check_progress(struct full_sync *f, struct replica *replica, void *arg) {
    int64_t now_us = io_now_us(f->parts.io);
    size_t unsent = f->parts.replicas->parts.unsent(replica->session);
    if (unsent < replica->unsent || unsent == 0) replica->moved_us = now_us;
    replica->unsent = unsent;
    replica->owed = stream_waits_for(replica) ? overflow_stream_memory(replica) : 0;
    session_output_pending(replica->session); /* has its output limit checked */
    if (now_us - replica->moved_us <= (int64_t)*f->parts.timeout_s * 1000000) return;
    char name[IO_ADDR_TEXT_MAX + 16];
    log_warning(f->parts.log, "Disconnecting timedout replica (full sync): %s",
                replica_name(f->parts.replicas, replica, name));
    session_close(replica->session, false);
}

void full_sync_cron(struct full_sync *f) {
    each(f, REPLICA_WAITING, keep_alive, NULL);
    each(f, REPLICA_SYNCING, check_progress, NULL);
}

/* --- setup and shutdown --- */

void full_sync_init(struct full_sync *f, const struct full_sync_parts *parts, struct exec *exec) {
    f->parts = *parts;
    f->overflow =
        (struct overflow){.persist = parts->persist, .pool = parts->pool, .appendonly = parts->appendonly};
    f->target = (struct snapshot_target){f, ready, take};
    f->spool_events = (struct spool_events){f, length_known, send_piece, ready, snapshot_done};
    exec_add_hook(
        exec, &(struct exec_hook){HOOK_SYNC_BACKPRESSURE, f, has_backpressure, .admit = exec_hold_writes});
    backpressure_init(&f->backpressure, parts->io);
}

void full_sync_deinit(struct full_sync *f) {
    backpressure_deinit(&f->backpressure);
}

bool full_sync_stop(struct full_sync *f) {
    if (full_sync_active(f)) abort_sync(f, "the server ends");
    return !full_sync_active(f);
}
