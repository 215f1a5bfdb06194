/* The link from a replica to its primary.
 *
 *      DOWN ─► LOOKING_UP ─► CONNECTING ─► HANDSHAKE ─► PSYNC ─┬─ +CONTINUE ──────────────► UP
 *       ▲                                                      └─ +FULLRESYNC ─► LOADING ─► UP
 *       └──────── any error or timeout; the delay before a retry grows to one second ───────┘
 *
 * This file has the states, the retries and the acknowledgements. uplink_connection.c moves the bytes,
 * uplink_handshake.c covers HANDSHAKE and PSYNC, and uplink_load.c covers LOADING. uplink_site.c adds
 * what a primary at another site needs.
 *
 * While UP, the bytes that arrive go into the backlog unchanged, and apply.c executes them from there.
 *
 * If the primary sends a command or a value that this server cannot apply, the link goes down and stays down
 * for minutes (uplink_reject). Only a full sync can get past it, and that is expensive for the primary. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/memory/budget/budget.h"
#include "server/persist/files/aof_format.h"
#include "server/repl/replica/uplink_int.h"
#include <stdio.h>
#include <string.h>

/* A managed replica's first retry delay. It doubles with each failure. */
#define FIRST_RETRY_US        20000
#define REJECTED_DELAY_MIN_US ((int64_t)60 * SECOND_US)
#define REJECTED_DELAY_MAX_US ((int64_t)3600 * SECOND_US)

#define CONGESTED_BYTES   4096              /* of output that waits behind a send */
#define REPAIRS_BYTES_MAX ((size_t)4 << 20) /* the same, beyond which a message of a repair is dropped */

/* --- states --- */

void uplink_set_state(struct uplink *u, enum uplink_state state) {
    u->state = state;
    u->parts.aof->has_uplink = state == UPLINK_UP;
    u->began_us = u->heard_us = io_now_us(u->parts.io);
    if (state != UPLINK_UP) return;
    u->sync_overflowed = u->catch_up_failed = u->lacks_snapshot = false;
    if (u->stats.was_up) u->stats.down_us += u->began_us - u->down_since_us;
    u->stats.was_up = true;
}

void uplink_disconnect(struct uplink *u) {
    io_timer_cancel(u->parts.io, &u->retry);
    uplink_load_stop(u);
    if (u->state == UPLINK_UP && uplink_sync_waiting_bytes(u))
        log_warning(u->parts.log,
                    "The full sync ends early: %llu bytes of the primary's writes are not applied",
                    (unsigned long long)uplink_sync_waiting_bytes(u));
    if (u->queue) uplink_queue_destroy(u);
    if (u->state == UPLINK_UP) {
        apply_end(u->parts.apply);
        u->down_since_us = io_now_us(u->parts.io);
        u->stats.attempts = 0;
    }
    uplink_abandon_connection(&u->connection);
    uplink_abandon_connection(&u->far.primary);
    u->far.has_mark = false;
    u->far.acked = 0;
}

void uplink_go_down(struct uplink *u) {
    int64_t now_us = io_now_us(u->parts.io), lasted_us = now_us - u->began_us;
    bool was_up = u->state == UPLINK_UP, is_suspended = u->after_load == AFTER_LOAD_SUSPEND;
    if (u->far.primary && !was_up) uplink_relay_failed(u);
    uplink_disconnect(u);
    uplink_set_state(u, UPLINK_DOWN);
    if (is_suspended) return;
    int64_t pause_us = was_up && lasted_us > SECOND_US ? 0 : u->retry_delay_us;
    u->retry_delay_us = 2 * u->retry_delay_us < SECOND_US ? 2 * u->retry_delay_us : SECOND_US;
    io_timer_set(u->parts.io, &u->retry, now_us + pause_us);
}

/* A managed replica may hear of a promotion before the new primary does, so it retries quickly. */
int64_t uplink_first_retry_delay_us(const struct uplink *u) {
    return repl_is_managed(u->parts.membership) ? FIRST_RETRY_US : SECOND_US;
}

void uplink_drop(struct uplink *u, const char *why) {
    if (u->state == UPLINK_NONE || u->state == UPLINK_DOWN || u->state == UPLINK_REFUSED) return;
    if (why) log_warning(u->parts.log, "%s", why);
    if (uplink_is_merging(u) || uplink_loads_from_spool(u)) {
        if (u->after_load == AFTER_LOAD_UP) u->after_load = AFTER_LOAD_RECONNECT;
        return;
    }
    if (u->state == UPLINK_UP) log_notice(u->parts.log, "Connection with master lost.");
    uplink_go_down(u);
}

/* The pause doubles, unless the link had been up for long. */
void uplink_reject(struct uplink *u) {
    int64_t now_us = io_now_us(u->parts.io), delay_us = 2 * u->rejected_delay_us;
    bool lasted = u->state == UPLINK_UP && now_us - u->began_us > REJECTED_DELAY_MAX_US;
    if (delay_us == 0 || lasted) delay_us = REJECTED_DELAY_MIN_US;
    u->rejected_delay_us = delay_us < REJECTED_DELAY_MAX_US ? delay_us : REJECTED_DELAY_MAX_US;
    u->paused_until_us = now_us + u->rejected_delay_us;
    log_warning(
        u->parts.log,
        "Replication has stopped at offset %llu: %s. Remove the cause on the primary. This replica tries "
        "a full sync in %lld seconds%s",
        (unsigned long long)u->parts.stream->applied, u->rejected,
        (long long)(u->rejected_delay_us / SECOND_US),
        repl_is_managed(u->parts.membership) ? "" : ", or at once after REPLICAOF");
    uplink_drop(u, NULL);
}

static void reject_command(struct uplink *u) {
    const struct replay_error *error = &u->parts.apply->error;
    snprintf(u->rejected, sizeof(u->rejected), "cannot apply the command '%s'%s (%s)", error->name,
             error->in_transaction ? ", so its transaction is incomplete" : "", error->reply);
    /* With a part of a transaction, the data is at no offset of the primary's stream. */
    if (error->in_transaction) repl_stream_reset_id(u->parts.stream);
    uplink_reject(u);
}

static void forget_rejection(struct uplink *u) {
    u->rejected[0] = 0;
    u->rejected_delay_us = u->paused_until_us = 0;
}

static bool sync_could_finish(const struct uplink *u) {
    return !u->discarded.failing && !old_data_can_return(u->old_data) && u->old_data != OLD_DATA_POSTPONED;
}

static void on_retry(struct io_timer *timer) {
    struct uplink *u = LIST_OWNER(timer, struct uplink, retry);
    if (u->state == UPLINK_HANDSHAKE && u->far.primary) uplink_ask_relay(u->connection);
    if (u->state != UPLINK_DOWN || u->host == NULL) return;
    if (io_now_us(u->parts.io) < u->paused_until_us)
        io_timer_set(u->parts.io, timer, u->paused_until_us);
    else if (!sync_could_finish(u))
        io_timer_set(u->parts.io, timer, io_now_us(u->parts.io) + SECOND_US);
    else
        uplink_connect(u, u->host, u->port);
}

/* --- control --- */

void uplink_init(struct uplink *u, const struct uplink_parts *parts) {
    u->parts = *parts;
    u->down_since_us = io_now_us(parts->io);
    u->asked_us = u->down_since_us; /* the previous run may have renewed a lease until now */
    io_timer_init(&u->retry, on_retry);
    discarded_init(&u->discarded, &(struct discarded_parts){parts->persist, parts->stream, parts->membership,
                                                            &parts->conf->discarded_files_max});
}

void uplink_deinit(struct uplink *u) {
    discarded_deinit(&u->discarded);
    mem_free(u->host);
    u->host = NULL;
}

/* A load that has replaced the old data is finished first. It acknowledges and applies nothing. */
static void end_link(struct uplink *u, enum after_load next) {
    if (uplink_loads_from_spool(u)) {
        u->after_load = next;
        return;
    }
    uplink_disconnect(u);
    uplink_set_state(u, UPLINK_DOWN);
    if (next == AFTER_LOAD_RECONNECT) io_timer_set(u->parts.io, &u->retry, io_now_us(u->parts.io));
}

void uplink_follow(struct uplink *u, const char *host, int port, bool by_operator) {
    char *copy = mem_strdup(host);
    bool same = u->host && strcasecmp(u->host, host) == 0 && u->port == port;
    /* The guard repeats its order with each record, which is no reason for another full sync. */
    if (!same || !repl_is_managed(u->parts.membership)) u->rejected_delay_us = u->paused_until_us = 0;
    end_link(u, AFTER_LOAD_RECONNECT);
    if (!same && u->old_data == OLD_DATA_POSTPONED) u->old_data = OLD_DATA_SERVED;
    if (!same) {
        u->far.relay_after_us = u->far.relay_pause_us = 0;
        u->stats.attempts = 0;
        u->stats.attempts_elsewhere = u->stats.attempts_total;
    }
    mem_free(u->host);
    u->host = copy;
    u->port = port;
    u->by_operator = by_operator;
    u->failover_rejected = false;
    u->retry_delay_us = uplink_first_retry_delay_us(u);
}

void uplink_leave(struct uplink *u) {
    forget_rejection(u);
    u->resync_wanted = u->lacks_snapshot = false;
    u->sync_end = 0;
    discarded_cancel(&u->discarded);
    uplink_disconnect(u);
    if (u->parts.persist->data_dropped) {
        repl_stream_reset_id(u->parts.stream);
        uplink_adopt_data(u);
    }
    mem_free(u->host);
    u->host = NULL;
    u->port = 0;
    u->far = (struct uplink_far){0};
    u->failover_requested = false;
    uplink_set_state(u, UPLINK_NONE);
}

void uplink_suspend(struct uplink *u) {
    end_link(u, AFTER_LOAD_SUSPEND);
    if (u->host == NULL) u->host = mem_strdup("");
    u->failover_requested = false;
}

void uplink_retry_now(struct uplink *u) {
    if (u->state == UPLINK_DOWN && io_timer_is_set(&u->retry))
        io_timer_set(u->parts.io, &u->retry, io_now_us(u->parts.io));
}

bool uplink_stop(struct uplink *u) {
    if (u->state != UPLINK_NONE) {
        uplink_disconnect(u);
        uplink_set_state(u, UPLINK_NONE);
    }
    return discarded_stop(&u->discarded) && u->closing == 0;
}

/* --- acknowledgements --- */

struct ack {
    struct slice words[15];
    char digits[15][NUM_INT64_CHARS_MAX];
    int count;
};

static void add_number(struct ack *ack, const char *name, uint64_t number) {
    char *digits = ack->digits[ack->count];
    ack->words[ack->count++] = slice_of(name);
    ack->words[ack->count++] = (struct slice){digits, num_format_uint64(digits, number)};
}

/* The order of the words is fixed (handle_ack in server/repl/sync.c). */
static void send_ack(struct uplink *u, struct connection *c, const char *name, struct slice report) {
    struct ack ack = {.words = {SLICE("REPLCONF")}, .count = 1};
    uint64_t durable;
    unsigned usable = replica_levels_usable(u->parts.levels);
    bool is_member = repl_is_managed(u->parts.membership) && !c->foreign;
    if (!u->parts.durable(u->parts.owner, &durable)) durable = 0;

    add_number(&ack, "ACK", u->parts.stream->applied);
    if (is_member || durable) add_number(&ack, "FACK", durable);
    if (is_member) {
        add_number(&ack, "EPOCH", u->parts.membership->epoch);
        add_number(&ack, "RECORD", u->parts.membership->record_version);
        if (u->parts.membership->logged_move) add_number(&ack, "MOVELOG", u->parts.membership->logged_move);
    }
    if (report.len) {
        ack.words[ack.count++] = slice_of(name);
        ack.words[ack.count++] = report;
    }
    if (feature_level_is_lower(usable)) add_number(&ack, "LEVEL", usable);
    aof_put_command(&c->out, ack.words, ack.count);
    uplink_flush(c);
}

void uplink_send_ack(struct uplink *u) {
    u->far.acked = u->parts.stream->applied;
    send_ack(u, uplink_to_primary(u), NULL, SLICE(""));
}

void uplink_ack_progress(struct uplink *u) {
    if (u->state == UPLINK_UP && u->far.acked != u->parts.stream->applied) uplink_send_ack(u);
}

bool uplink_report_uses(struct uplink *u, struct slice records) {
    if (u->state != UPLINK_UP || uplink_to_primary(u)->out.len > CONGESTED_BYTES) return false;
    send_ack(u, uplink_to_primary(u), "USED", records);
    return true;
}

void uplink_send_repair(struct uplink *u, struct slice message) {
    if (uplink_to_primary(u)->out.len <= REPAIRS_BYTES_MAX)
        send_ack(u, uplink_to_primary(u), "REPAIR", message);
}

void uplink_record_stored(struct uplink *u) {
    if (u->state == UPLINK_UP) uplink_send_ack(u);
}

/* --- turns --- */

static void apply_stream(struct uplink *u, int64_t budget_us) {
    struct apply *a = u->parts.apply;
    const struct repl_stream *stream = u->parts.stream;
    uint64_t applied = stream->applied;
    apply_run(a, budget_us);
    if (a->ack_wanted) {
        u->asked_us = io_now_us(u->parts.io);
        uplink_send_ack(u);
        journal_note_wait(&u->parts.aof->journal);
    }
    a->ack_wanted = false;
    if (unlikely(u->far.has_mark)) uplink_pass_mark(u);
    if (unlikely(a->id_changed)) {
        log_notice(u->parts.log, "Master replication ID changed to %s", u->parts.stream->id);
        replicas_disconnect(u->parts.replicas); /* they reconnect and learn the new id */
    }
    a->id_changed = false;
    if (io_stream_recv_paused(&u->connection->stream)) {
        if (stream->applied != applied) u->heard_us = io_now_us(u->parts.io); /* the primary is not silent */
        if (stream->backlog.end - a->taken <= uplink_ahead_max(u) / 2 && !uplink_is_full(u))
            io_stream_recv_resume(&u->connection->stream);
    }
    if (unlikely(a->error.stops)) {
        reject_command(u);
    } else if (a->lacks_value) {
        u->resync_wanted = true;
        uplink_drop(u, "A write of the primary needs a value that cannot be read from disk, so this replica "
                       "syncs again.");
    } else if (a->broken) {
        repl_stream_reset_id(u->parts.stream); /* forces a full sync */
        uplink_drop(u, "Protocol error from master: its stream is not made of commands");
    }
}

/* The data stands still until the file of the full sync is taken, and while the journal has no room. */
static bool may_apply(const struct uplink *u) {
    return likely(!u->parts.persist->synced.is_offered) && !aof_delays_stream(u->parts.aof);
}

void uplink_turn(struct uplink *u, int64_t budget_us) {
    if (u->state != UPLINK_UP)
        uplink_load_turn(u, io_now_us(u->parts.io) + (budget_us ? budget_us : 1000));
    else if (may_apply(u))
        apply_stream(u, budget_us);
    if (unlikely(u->queue != NULL)) uplink_queue_turn(u);
    if (unlikely(u->far.is_far)) uplink_decode(u);
}

bool uplink_has_work(const struct uplink *u) {
    if (unlikely(u->far.is_far) && uplink_can_decode(u)) return true;
    if (unlikely(u->queue != NULL) && uplink_queue_has_work(u)) return true;
    return u->state == UPLINK_UP ? apply_has_work(u->parts.apply) && may_apply(u) : uplink_load_has_work(u);
}

/* A far primary and the relay each have a timeout for this server. */
static void keep_far_link_alive(struct uplink *u) {
    if (u->far.primary && u->state == UPLINK_UP) {
        send_ack(u, u->connection, NULL, SLICE(""));
    } else if (u->far.primary || u->state == UPLINK_LOADING) {
        uplink_queue_command(uplink_to_primary(u), 3, "REPLCONF", "syncing", "1");
        uplink_flush(uplink_to_primary(u));
    }
}

/* The sender expects acknowledgements once the snapshot has arrived, but a catch-up's check, a save or a load
 * from the spool can take minutes. Redis takes an empty line as a sign of life. */
static void announce_syncing(struct uplink *u) {
    if (u->state != UPLINK_LOADING || !u->transfer.ended || u->after_load != AFTER_LOAD_UP) return;
    if (u->transfer.form == TRANSFER_FRAMED)
        uplink_queue_command(u->connection, 3, "REPLCONF", "ACK", "syncing");
    else if (u->transfer.spool)
        buf_append_char(&u->connection->out, '\n');
    uplink_flush(u->connection);
}

void uplink_cron(struct uplink *u) {
    discarded_cron(&u->discarded);
    if (u->queue) uplink_queue_cron(u);
    uplink_old_data_cron(u);
    uplink_store_cron(u);
    if (uplink_load_waits_locally(u)) u->heard_us = io_now_us(u->parts.io);
    int64_t quiet_us = io_now_us(u->parts.io) - u->heard_us;
    int64_t timeout_us = (int64_t)u->parts.conf->timeout_s * SECOND_US;
    if (u->state == UPLINK_UP) uplink_send_ack(u);
    if (u->far.primary) {
        int64_t primary_quiet_us = io_now_us(u->parts.io) - u->far.primary->heard_us;
        /* The marks show whether a quiet relay has anything to send. */
        if (u->state == UPLINK_UP || primary_quiet_us > quiet_us) quiet_us = primary_quiet_us;
    }
    if (u->far.is_far) keep_far_link_alive(u);
    announce_syncing(u);
    if (u->state < UPLINK_LOOKING_UP || u->state > UPLINK_UP || quiet_us <= timeout_us) return;
    /* The silence is this server's own, and a new sync would only cost the primary another snapshot. But a
     * queue may hold the very space that the values lack. */
    if (u->queue == NULL && (u->state == UPLINK_UP || u->state == UPLINK_LOADING) &&
        budget_state(u->parts.keyspace->budget) == BUDGET_DISK_FAILING &&
        io_stream_recv_paused(&u->connection->stream))
        return;
    if (u->state == UPLINK_UP)
        uplink_drop(u, "MASTER timeout: no data nor PING received...");
    else if (u->state == UPLINK_LOADING)
        uplink_drop(u, "Timeout receiving bulk data from MASTER: the full sync was silent for longer than "
                       "repl-timeout.");
    else
        uplink_drop(u, "Timeout connecting to the MASTER...");
}

/* --- queries --- */

uint64_t uplink_sync_waiting_bytes(const struct uplink *u) {
    if (u->queue == NULL && (uplink_is_in_sync(u) || uplink_shown_state(u) != UPLINK_LOADING)) return 0;
    return uplink_received_offset(u) - (u->state == UPLINK_UP ? u->parts.stream->applied : u->offset);
}

const char *uplink_state_name(enum uplink_state state) {
    switch (state) {
    case UPLINK_NONE: return "none";
    case UPLINK_DOWN:
    case UPLINK_REFUSED: return "connect";
    case UPLINK_LOOKING_UP:
    case UPLINK_CONNECTING: return "connecting";
    case UPLINK_HANDSHAKE:
    case UPLINK_PSYNC: return "handshake";
    case UPLINK_LOADING: return "sync";
    case UPLINK_UP: return "connected";
    }
    return "unknown";
}
