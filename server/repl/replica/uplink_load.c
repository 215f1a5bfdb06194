/* The uplink's full syncs and catch-ups: how the primary's snapshot becomes this server's data.
 *
 *      full sync:                            begin ─► load ───────────────────► finish_full_sync
 *      catch-up:  +COMPARE ─► send_leaves ─► begin ─► load ─► merge_snapshot ─► finish_full_sync
 *
 * The new data is loaded beside the data that clients are served from (transfer.c), unless both do not fit
 * into memory and onto the disk (old_data.h). Writes that the primary lacks are saved first (discarded.c).
 * uplink_store.c brings the new data into the files.
 *
 * In a catch-up (catch_up.c), the data is hashed during PSYNC, and LOADING ends with a merge (merge.c). If
 * that fails for any reason, the next attempt is a full sync. */
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/split_number.h"
#include "common/service/limits.h"
#include "server/keyspace/reaper.h"
#include "server/memory/budget/rules.h"
#include "server/persist/files/aof_format.h"
#include "server/repl/primary/catch_up.h"
#include "server/repl/replica/uplink_int.h"
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* --- the start of a full sync --- */

/* Whether a full sync from `id` and `offset` may destroy writes because of a decision of the sentinels. */
static bool may_discard_writes(const struct uplink *u, struct slice id, uint64_t offset) {
    const struct repl_stream *stream = u->parts.stream;
    const struct repl_membership *membership = u->parts.membership;
    if (!repl_is_managed(membership) || u->by_operator) return false;
    if (keyspace_count(u->parts.keyspace) == 0) return false;
    uint64_t shared_end = slice_is(id, stream->id) ? offset : uplink_to_primary(u)->shared_end;
    if (shared_end == 0) return true;
    return repl_stream_writes_end(stream) > shared_end &&
           !membership->is_unconfirmed_after(membership->owner, shared_end);
}

void uplink_begin_loading(struct uplink *u, struct slice id, uint64_t offset) {
    const struct uplink_parts *parts = &u->parts;
    memcpy(u->id, id.ptr, STREAM_ID_LEN);
    u->offset = offset;
    u->asked_us = io_now_us(parts->io); /* the ACK of the snapshot also answers earlier GETACKs */
    log_notice(parts->log, "Full resync from master: %s:%llu", u->id, (unsigned long long)offset);
    struct rdb_receiver_conf conf = {.keyspace = parts->keyspace,
                                     .io = parts->io,
                                     .log = parts->log,
                                     .checksum = parts->persist->conf.rdb_checksum,
                                     .key_delay_us = &parts->persist->conf.key_load_delay_us};
    uplink_set_state(u, UPLINK_LOADING);
    u->attempt = (struct sync_attempt){.is_repeat = u->old_data == OLD_DATA_AWAITS_RETRY,
                                       .machine_memory = limits_memory_bytes(parts->io)};
    u->lacks_snapshot = true;
    lineage_add(&parts->stream->lineage, parts->stream->id, uplink_to_primary(u)->shared_end, u->id);
    if (may_discard_writes(u, id, offset))
        discarded_request(&u->discarded);
    else
        discarded_cancel(&u->discarded);
    transfer_begin(&u->transfer, &conf, uplink_add_stream, u);
    backlog_init(&u->sync_buffer, parts->stream->backlog.size, &parts->stream->memory);
    backlog_begin(&u->sync_buffer, offset);
    if (u->merge && !u->difference_follows) merge_destroy(&u->merge);
    if (u->merge) u->transfer.selection_max = merge_selection_bytes(u->merge);
    u->transfer.file = uplink_begin_file(u);
    parts->persist->loading_shadow = true;
    parts->persist->loading_async =
        parts->conf->load_mode == REPL_LOAD_SWAPDB && slice_is(id, parts->stream->id);
    log_notice(parts->log, "MASTER <-> REPLICA sync: receiving streamed RDB from master to parser");
}

/* Values make room for the writes that no file takes, but only up to maxmemory. */
bool uplink_sync_buffer_is_full(const struct uplink *u) {
    const struct keyspace *ks = u->parts.keyspace;
    uint64_t bytes = uplink_sync_buffer_bytes(u), limit = u->parts.conf->sync_buffer_max;
    if (u->queue ? uplink_queue_takes_more(u) : ks->disk && !u->queue_failed) return false;
    if (limit) return bytes > limit;
    return ks->disk && budget_buffer_fills_machine(ks->budget, bytes);
}

/* Snapshot and stream share the connection, so the stream alone cannot be left unread. The sync begins again
 * without frames instead, and the primary keeps the stream until the snapshot is sent. */
static bool exceeds_sync_buffer(struct uplink *u) {
    uint64_t limit = u->parts.conf->sync_buffer_max;
    u->stats.sync_buffer_peak = MAX(u->stats.sync_buffer_peak, uplink_sync_waiting_bytes(u));
    if (u->transfer.form != TRANSFER_FRAMED || !uplink_sync_buffer_is_full(u)) return false;
    /* After the snapshot, reading pauses instead. But a pause for each catch-up's check could overfill the
     * primary's buffer again and again. */
    if (u->transfer.ended && (u->merge == NULL || uplink_is_merging(u))) return false;
    u->sync_overflowed = true;
    uplink_drop(
        u, limit ? "The writes that arrived during the full sync exceed replica-full-sync-buffer-limit. In "
                   "the next attempt the primary buffers them."
                 : "The writes that arrived during the full sync fill the memory of the machine or "
                   "container. In the next attempt the primary buffers them.");
    return true;
}

void uplink_load_receive(struct uplink *u, const char *bytes, size_t len) {
    uint64_t before = u->transfer.bytes;
    transfer_add(&u->transfer, bytes, len);
    if (exceeds_sync_buffer(u)) return;
    if (u->attempt.progress == TRANSFER_STARVED) u->attempt.progress = TRANSFER_MORE;
    if (before == 0 && u->transfer.bytes) log_notice(u->parts.log, "Loading DB in memory");
    if (uplink_is_full(u)) io_stream_recv_pause(&u->connection->stream);
}

/* --- the end of a full sync --- */

static void end_loading(struct uplink *u) {
    if (u->state != UPLINK_LOADING) return;
    transfer_end(&u->transfer);
    backlog_clear(&u->sync_buffer);
    u->parts.persist->loading_shadow = false;
}

bool uplink_protects_data(const struct uplink *u) {
    if (u->by_operator || u->parts.conf->empties_with_primary) return false;
    return keyspace_count(u->parts.keyspace) > 0 || uplink_has_data_only_in_files(u);
}

/* A restart or a promotion gives the same history a new id. */
static bool primary_continues_stream(const struct uplink *u) {
    uint64_t shared_end = uplink_to_primary(u)->shared_end;
    return slice_is(slice_of(u->id), u->parts.stream->id) ||
           (shared_end && shared_end >= repl_stream_writes_end(u->parts.stream));
}

/* Whether the primary is empty and has an unknown history. It may have lost its files, and following it
 * would destroy this copy too. With the same history, this server has only missed the deletions. */
static bool primary_lost_data(const struct uplink *u) {
    if (u->merge) return false; /* most keys are equal */
    return rdb_receiver_keys(u->transfer.receiver) == 0 && uplink_protects_data(u) &&
           !primary_continues_stream(u);
}

static void reject_empty_primary(struct uplink *u) {
    struct buf advice = {0};
    if (uplink_has_data_only_in_files(u))
        buf_append_str(&advice, "Its data is only in its files. Restart it first, to load them. ");
    if (repl_is_managed(u->parts.membership))
        buf_append_str(&advice, "'torc-ctl remove' detaches it and keeps its data; 'torc-ctl add' then");
    else
        buf_printf(&advice, "REPLICAOF NO ONE makes it the primary; REPLICAOF %s %d", u->host, u->port);
    log_warning(
        u->parts.log,
        "The master %s:%d has no data, and a history that this replica never followed: it may have lost "
        "its files. This replica KEEPS its %zu keys and waits for an order. %s makes it follow, and empties "
        "it",
        u->host, u->port, keyspace_count(u->parts.keyspace), buf_cstr(&advice));
    buf_deinit(&advice);
    uplink_disconnect(u);
    uplink_set_state(u, UPLINK_REFUSED);
}

static void finish_full_sync(struct uplink *u) {
    const struct uplink_parts *parts = &u->parts;
    struct transfer *t = &u->transfer;
    must(!u->discarded.wanted);
    struct stream_point point = *rdb_receiver_point(t->receiver);
    log_notice(parts->log, "MASTER <-> REPLICA sync: Finished with success, %llu keys",
               (unsigned long long)rdb_receiver_keys(t->receiver));
    u->keys_loaded = rdb_receiver_keys(t->receiver);
    if (u->merge) {
        merge_destroy(&u->merge);
    } else {
        struct shadow *shadow = rdb_receiver_take(t->receiver);
        shadow_serve(&shadow);
    }
    if (strcmp(u->id, parts->stream->id) != 0) u->far.complete_until_ms = 0; /* it was of another history */
    repl_stream_replace(parts->stream, u->id, &u->sync_buffer, u->offset);
    parts->stream->db = point.db;
    parts->stream->may_differ = point.may_differ;
    replicas_disconnect(parts->replicas);
    parts->keyspace->dirty++;
    uplink_offer_file(u);
    end_loading(u);
    uplink_set_state(u, UPLINK_UP);
    if (strcmp(u->host, uplink_to_primary(u)->host) == 0 && u->port == uplink_to_primary(u)->port)
        u->by_operator = false; /* otherwise it is meant for a primary that was named during the load */
    u->goal = u->offset;
    u->sync_end = uplink_received_offset(u);
    u->queue_failed = false;
    u->rejected[0] = 0;
    u->resync_wanted = false;
    u->retry_delay_us = uplink_first_retry_delay_us(u);
    apply_begin(parts->apply);
    uplink_adopt_data(u);
    if (u->after_load != AFTER_LOAD_UP) return;
    io_stream_recv_resume(&u->connection->stream);
    uplink_send_ack(u);
}

/* The connection may have ended while the data was loaded. */
static void finish_sync(struct uplink *u) {
    finish_full_sync(u);
    if (u->after_load != AFTER_LOAD_UP) uplink_drop(u, NULL);
}

/* --- a catch-up --- */

bool uplink_is_merging(const struct uplink *u) {
    return u->merge && merge_is_changing(u->merge);
}

static void give_up_catch_up(struct uplink *u, const char *reason) {
    log_warning(u->parts.log, "The catch-up is given up for a full sync: %s.", reason);
    u->catch_up_failed = true;
    uplink_go_down(u);
}

bool uplink_begin_catch_up(struct uplink *u, struct slice words) {
    uint64_t seed, leaves;
    if (u->merge || !slice_take_number(&words, ' ', &seed) ||
        !num_parse_uint64(words.ptr, words.len, &leaves) || leaves == 0 || leaves > CATCH_UP_LEAVES_MAX) {
        give_up_catch_up(u, "the primary's request is malformed");
        return false;
    }
    if (leaves / (u->far.is_far ? CATCH_UP_LEAF_KEYS : 1) > keyspace_count(u->parts.keyspace)) {
        give_up_catch_up(u, "this replica lacks most of the keys");
        return false;
    }
    log_notice(u->parts.log, "Catch-up: comparing the data with the primary's.");
    u->merge = merge_create(u->parts.persist, seed, (uint32_t)leaves);
    u->difference_follows = false;
    return true;
}

static bool can_send_leaves(const struct uplink *u) {
    return u->state == UPLINK_PSYNC && u->merge && u->connection->out.len == 0 && merge_has_leaves(u->merge);
}

static void send_leaves(struct uplink *u) {
    struct slice words[3] = {SLICE("REPLCONF"), SLICE("LEAVES")};
    enum merge_progress progress = merge_next_leaves(u->merge, &words[2]);
    if (progress == MERGE_FAILED) give_up_catch_up(u, merge_error(u->merge));
    if (progress != MERGE_MORE) return;
    aof_put_command(&u->connection->out, words, 3);
    uplink_flush(u->connection);
}

static void merge_snapshot(struct uplink *u, int64_t until_us) {
    enum merge_progress progress;
    if (!u->parts.conf->read_only && !uplink_is_merging(u)) {
        give_up_catch_up(u, "this replica has become writable");
        return;
    }
    do {
        progress = merge_step(u->merge);
    } while (progress == MERGE_MORE && io_now_refresh(u->parts.io) < until_us);
    if (progress == MERGE_FAILED) give_up_catch_up(u, merge_error(u->merge));
    if (progress != MERGE_DONE) return;
    finish_sync(u);
}

static bool has_received_all(const struct uplink *u) {
    return u->merge && merge_has_received(u->merge);
}

/* Half merged data must not outlast the link, so a change of role waits for the rest of the merge. */
static void end_catch_up(struct uplink *u) {
    if (uplink_is_merging(u)) {
        merge_finish(u->merge);
        u->after_load = AFTER_LOAD_RECONNECT;
        finish_full_sync(u);
    } else if (u->merge) {
        merge_destroy(&u->merge);
        /* Between sites, a broken connection is no sign that a full sync would do better. */
        u->catch_up_failed |= !u->far.is_far || (u->state == UPLINK_LOADING && u->transfer.error[0]);
    }
    u->after_load = AFTER_LOAD_UP;
}

/* --- loading --- */

static void reject_snapshot(struct uplink *u) {
    char reason[sizeof(u->transfer.error)];
    replay_printable(slice_of(u->transfer.error), reason, sizeof(reason));
    snprintf(u->rejected, sizeof(u->rejected), "cannot load the snapshot (%s)", reason);
    uplink_reject(u);
}

static void fail_load(struct uplink *u) {
    if (rdb_receiver_cause(u->transfer.receiver) != RDB_DAMAGED) {
        reject_snapshot(u);
        return;
    }
    log_warning(u->parts.log, "Internal error in RDB reading: %s", u->transfer.error);
    uplink_drop(u, "Failed trying to load the MASTER synchronization DB, check server logs.");
}

static bool awaits_files(const struct uplink *u) {
    return u->discarded.wanted || (u->transfer.file && u->transfer.file->state == RECEIVED_ENDING);
}

static void complete_load(struct uplink *u) {
    if (primary_lost_data(u))
        reject_empty_primary(u);
    else if (awaits_files(u))
        return;
    else if (u->merge)
        merge_receive(u->merge, rdb_receiver_take(u->transfer.receiver), buf_slice(&u->transfer.selection));
    else
        finish_sync(u);
}

static void load(struct uplink *u, int64_t until_us) {
    enum transfer_state state;
    do {
        state = transfer_step(&u->transfer);
    } while (state == TRANSFER_MORE && io_now_refresh(u->parts.io) < until_us &&
             !rdb_receiver_rests(u->transfer.receiver) &&
             !budget_delays(u->parts.keyspace->budget, GROWTH_LOAD));
    u->attempt.progress = state;
    if (state == TRANSFER_FAILED)
        fail_load(u);
    else if (u->merge && rdb_receiver_has_data(u->transfer.receiver) && !uplink_difference_fits(u))
        give_up_catch_up(u, "the changed keys do not fit into memory beside the old ones");
    else if (state == TRANSFER_COMPLETE)
        complete_load(u);
    else if (u->merge == NULL)
        uplink_check_room(u);
}

/* --- turns --- */

/* The memory and the disk have their room back only when the old data has been freed. */
static bool awaits_room(const struct uplink *u) {
    const struct keyspace *ks = u->parts.keyspace;
    return budget_delays(ks->budget, GROWTH_REPLICATION) ||
           (u->parts.persist->data_dropped && reaper_pending(ks->reaper));
}

static bool can_load(const struct uplink *u) {
    if (u->transfer.error[0]) return true;
    if (old_data_pauses_load(u->old_data) || awaits_room(u)) return false;
    return u->attempt.progress == TRANSFER_COMPLETE ? !awaits_files(u) : u->attempt.progress == TRANSFER_MORE;
}

static bool can_resume_reading(const struct uplink *u) {
    return u->state == UPLINK_LOADING && io_stream_recv_paused(&u->connection->stream) && !uplink_is_full(u);
}

static void transfer_turn(struct uplink *u, int64_t until_us) {
    if (transfer_spool_has_work(&u->transfer)) {
        transfer_spool_turn(&u->transfer);
        u->attempt.progress = TRANSFER_MORE;
    }
    if (u->discarded.failing)
        uplink_drop(u, "The full sync is given up, because the data that it would replace cannot be saved.");
    else if (can_load(u))
        load(u, until_us);
    if (can_resume_reading(u)) io_stream_recv_resume(&u->connection->stream);
}

void uplink_load_turn(struct uplink *u, int64_t until_us) {
    if (u->queue && exceeds_sync_buffer(u)) return;
    uplink_old_data_turn(u);
    if (can_send_leaves(u))
        send_leaves(u);
    else if (has_received_all(u))
        merge_snapshot(u, until_us);
    else if (u->state == UPLINK_LOADING)
        transfer_turn(u, until_us);
}

bool uplink_load_has_work(const struct uplink *u) {
    if (u->state == UPLINK_NONE) return false;
    if (uplink_old_data_has_work(u)) return true;
    if (u->state != UPLINK_LOADING) return can_send_leaves(u);
    if (has_received_all(u)) return merge_can_step(u->merge);
    return u->discarded.failing || transfer_spool_has_work(&u->transfer) ||
           (can_load(u) && !rdb_receiver_rests(u->transfer.receiver)) || can_resume_reading(u);
}

bool uplink_load_waits_locally(const struct uplink *u) {
    if (u->state != UPLINK_LOADING) return false;
    return u->attempt.progress == TRANSFER_COMPLETE || (u->transfer.spool && u->transfer.ended) ||
           u->old_data == OLD_DATA_AWAITS_SAVE || u->old_data == OLD_DATA_SAVING;
}

void uplink_load_stop(struct uplink *u) {
    end_catch_up(u);
    end_loading(u);
    u->old_data = old_data_interrupt(u->old_data);
    if (u->state == UPLINK_LOADING && u->old_data == OLD_DATA_GONE && uplink_has_data_only_in_files(u))
        log_warning(u->parts.log, "%s", UPLINK_DROPPED_ADVICE);
}
