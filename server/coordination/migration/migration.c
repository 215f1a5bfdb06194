/* Collects the inputs of the step functions, and brings the server into the state that they return.
 *
 * migration_update runs before the requests of each turn and after each slice of work, so no command ever
 * sees a record without its effects. It is idempotent. What must outlast this process is in the data set's
 * mark (server/keyspace/state/move_mark.h); everything else here is rebuilt from the record and the mark. */
#include "server/coordination/migration/migration.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/moves/move.h"
#include "server/coordination/migration/delays.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/request/wait.h"
#include "server/keyspace/state/history_clock.h"
#include "server/keyspace/state/inherited_watches.h"
#include "server/keyspace/state/move_mark.h"
#include "server/loop/loop.h"
#include "server/memory/budget/budget.h"
#include <inttypes.h>
#include <stdio.h>

#define REPORT_US 100000
#define RETRY_US  250000 /* between two imports of a move that can no longer be aborted */
#define DROP_US   1000
#define SAVE_US   2000000 /* after a move; the next move of a plan begins sooner */

#define REST_FACTOR 3 /* times the duration of an interrupted query */
#define REST_US_MAX 60000000

static const struct move *move_of(const struct migration *m) {
    return &m->parts.guard->record.move;
}

static bool is_own_group(const struct migration *m, const char *name) {
    const struct record_group *group = m->parts.guard->group;
    return group && move_of(m)->state != MOVE_NONE && strcmp(group->name, name) == 0;
}

static bool takes_part(const struct migration *m) {
    const struct move *move = move_of(m);
    return move_is_active(move) && (is_own_group(m, move->source) || is_own_group(m, move->target));
}

static bool is_primary(const struct migration *m) {
    return guard_is_primary(m->parts.guard) && !m->parts.persist->loading;
}

/* CLIENT PAUSE and a shutdown promise that the replication stream stands still. */
static bool may_write(const struct migration *m) {
    return is_primary(m) && !m->parts.keyspace->paused;
}

static void write_mark(struct migration *m, const struct move_mark *mark) {
    must(may_write(m));
    move_mark_write(m->parts.keyspace, mark);
    unit_end(m->parts.keyspace, NULL);
    m->marked = safety_present_point(m->parts.guard);
}

/* --- durability --- */

static bool is_automatic(const struct migration *m) {
    return takes_part(m) && move_plan_is_automatic(m->parts.guard->record.plan.id);
}

/* Whether a restart would find the last mark. If it is not going to, asks the disk. */
static bool is_durable(struct migration *m) {
    enum move_log_status status = move_log_status(&m->log, move_of(m)->id);
    return status == MOVE_LOG_MISSING ? safety_ask(m->parts.guard, m->marked, SAFE_FROM_RESTART)
                                      : status == MOVE_LOG_DURABLE;
}

static void report_files(struct migration *m, const char *side) {
    if (move_log_status(&m->log, move_of(m)->id) == MOVE_LOG_MISSING)
        delays_report_files(m->parts.guard, side, &m->report);
}

static void note_unlogged_changes(struct migration *m, bool pins_busy) {
    m->needs_snapshot |= pins_busy || (!is_automatic(m) && (takes_part(m) || m->dropping == DROP_MOVED_KEYS));
    if (takes_part(m) && move_of(m)->state != MOVE_COPY) {
        m->needs_snapshot |= m->unlogged_id && m->unlogged_id != move_of(m)->id;
        m->unlogged_id = move_of(m)->id;
    }
    if (m->unlogged_id == m->log.committed_id) m->unlogged_id = 0;
}

/* A move without a log waits only for the snapshots of the primaries. This brings those of the replicas up to
 * date. */
static void on_save_due(struct io_timer *timer) {
    struct migration *m = LIST_OWNER(timer, struct migration, save);
    if (m->busy) return; /* the timer is set again afterwards */
    bool is_needed = m->needs_snapshot || (m->unlogged_id && m->unlogged_id != m->log.committed_id);
    if (is_needed && m->parts.aof->state == AOF_OFF && m->parts.keyspace->dirty)
        persist_save_soon(m->parts.persist);
    m->needs_snapshot = false;
    m->unlogged_id = 0;
}

static void delete_unneeded_logs(void *self, struct loop *loop) {
    struct migration *m = self;
    if (!m->parts.keyspace->conf.slotted) return;
    if (!move_replay_is_needed(&m->replay)) move_log_delete_unneeded(&m->log);
    move_log_store_list(&m->log);
}

/* --- holding commands --- */

static bool holds_command(void *owner, const struct database *db, const struct command_spec *spec,
                          const struct slice *argv, int argc) {
    const struct migration *m = owner;
    if (cluster_slots_have_left(m->parts.cluster))
        return !m->parts.keyspace->follows && cluster_slot_of(db, spec, argv, argc) == CLUSTER_ALL_SLOTS;
    if (!cluster_uses_slots(db, spec, argv, argc, &m->moving_slots)) return false;
    return !m->parts.keyspace->follows || cluster_slot_of(db, spec, argv, argc) != CLUSTER_ALL_SLOTS;
}

static bool is_flush_of_proxy(const struct call *call) {
    const struct session *s = call->session;
    return (call->spec->id == CMD_FLUSHALL || call->spec->id == CMD_FLUSHDB) &&
           (s->flags & SESSION_PROXY || s->key_share != KEY_SHARE_UNKNOWN);
}

/* A proxy's flush is meant for the kept keys too, so it need not wait for the target's snapshot. */
static struct exec_verdict admit(void *owner, struct call *call) {
    const struct migration *m = owner;
    if (is_flush_of_proxy(call) && cluster_slots_have_left(m->parts.cluster)) return EXEC_PASS;
    return exec_hold_commands(call, holds_command, owner);
}

static void add_hold(struct migration *m) {
    exec_add_hook(m->parts.exec,
                  &(struct exec_hook){HOOK_MOVING_SLOTS, m, .admit = admit, .holds_blocked = true});
}

/* Slots that have left hold only FLUSHALL and its kin: the gate redirects their commands, or this server
 * coordinates them with the new owner. On a replica nothing is held. */
static void set_moving(struct migration *m, enum cluster_moving moving, uint64_t id) {
    if (moving == CLUSTER_NOT_MOVING) id = 0;
    if (moving == m->moving && id == m->moving_id) return;
    if (m->moving) exec_remove_hook(m->parts.exec, HOOK_MOVING_SLOTS);
    m->moving = moving;
    m->moving_id = id;
    m->moving_slots = move_of(m)->slots;
    if (moving) add_hold(m);
    cluster_set_moving(m->parts.cluster, moving, &m->moving_slots);
    keyspace_set_leaving(m->parts.keyspace, moving == CLUSTER_LEAVING ? &m->moving_slots : NULL);
}

/* With a new record or role, the gate may redirect commands that it let pass before. */
static void recheck_held_commands(struct migration *m) {
    if (m->moving == CLUSTER_NOT_MOVING) return;
    exec_remove_hook(m->parts.exec, HOOK_MOVING_SLOTS);
    add_hold(m);
}

static void measure_pause(struct migration *m) {
    bool frozen = m->frozen_id && move_of(m)->state == MOVE_COPY;
    bool pauses = frozen || (m->moving == CLUSTER_ARRIVING && is_primary(m));
    int64_t now_us = io_now_us(m->parts.io);
    if (pauses && !m->pausing) m->pause_began_us = now_us;
    if (m->pausing && !pauses) m->stats.last_pause_us = now_us - m->pause_began_us;
    m->pausing = pauses;
}

/* --- long queries --- */

/* A proxy repeats a query during which slots have changed hands. The next move must leave it time for that.
 */
static void note_interrupted(struct migration *m, const struct wait_queue *queries) {
    int64_t now_us = io_now_us(m->parts.io);
    if (m->moving) m->moving_us = now_us;
    WAIT_EACH(w, queries) {
        int64_t age_us = (m->parts.keyspace->now_ms - w->since_ms) * 1000;
        if (now_us - age_us <= m->moving_us)
            m->rests_until_us =
                num_clamp(now_us + REST_FACTOR * age_us, m->rests_until_us, m->moving_us + REST_US_MAX);
    }
}

static bool rests(const struct migration *m) {
    return move_of(m)->state == MOVE_COPY && io_now_us(m->parts.io) < m->rests_until_us;
}

/* --- deleting keys --- */

static void set_dropping(struct migration *m, enum migration_drop what, uint64_t id,
                         const struct slot_set *slots) {
    if (what == m->dropping && id == m->drop_id) return;
    m->dropping = what;
    m->drop_id = id;
    m->drop_slots = *slots;
    m->drop = (struct slot_drop){0};
    m->drop_total = keyspace_count_slots(m->parts.keyspace, slots);
}

static bool may_drop(const struct migration *m) {
    return m->dropping && may_write(m) && !held_slots_are_outdated(&m->held) &&
           (m->drop_total == 0 || safety_backlog(m->parts.guard) < SAFETY_BACKLOG_MAX);
}

static void write_record_version(struct migration *m) {
    struct move_mark mark = m->parts.keyspace->move_mark;
    mark.record_version = m->parts.guard->record.version;
    write_mark(m, &mark);
}

static void drop_keys(struct migration *m) {
    struct keyspace *ks = m->parts.keyspace;
    must(m->dropping == DROP_MOVED_KEYS || m->import.state == IMPORT_IDLE);
    if (m->dropping == DROP_MOVED_KEYS && m->drop_total && m->drop.dropped == 0 &&
        ks->move_mark.record_version != m->parts.guard->record.version)
        write_record_version(m);
    struct budget budget = budget_of(&m->parts, DROP_US);
    bool more;
    do {
        more = slot_drop_step(&m->drop, ks, &m->drop_slots);
    } while (more && budget_allows(&budget));
    if (more) return;
    struct move_mark mark = ks->move_mark;
    if (m->dropping == DROP_MOVED_KEYS) {
        if (m->parts.guard->group->slots == 0) {
            senders_note_export(m->parts.senders, 0);
            state_leave_deployment(ks);
        }
        mark.dropped_id = m->drop_id;
        mark.record_version = m->parts.guard->record.version;
        m->stats.slots_sent += slot_set_count(&m->drop_slots);
    } else {
        mark = (struct move_mark){
            .live_id = mark.live_id, .dropped_id = mark.dropped_id, .record_version = mark.record_version};
    }
    write_mark(m, &mark);
    if (is_automatic(m) && mark.dropped_id == move_of(m)->id) move_log_announce(&m->log, false);
    log_notice(m->parts.log, "Slot move %" PRIu64 ": deleted %" PRIu64 " keys %s", m->drop_id,
               m->drop.dropped,
               m->dropping == DROP_MOVED_KEYS ? "that the target owns now" : "of a copy that is not needed");
    m->dropping = DROP_NOTHING;
}

/* --- the source --- */

/* A restart from an older file, or the promotion of a replica that lagged, can bring the keys back. Data that
 * is older than the last move of a completed plan has only outdated keys in all the slots that the plan took
 * from this group, because slots cannot be assigned while a plan runs. */
static void drop_returned_keys(struct migration *m) {
    const struct move_plan *plan = &m->parts.guard->record.plan;
    struct slot_set slots = move_of(m)->slots, step;
    for (unsigned i = 0; plan->state == PLAN_DONE && i < plan->step_count; i++) {
        if (!is_own_group(m, plan->steps[i].source) || !slot_set_parse(&step, slice_of(plan->steps[i].slots)))
            continue;
        SLOT_SET_FOR(slot, &step) slot_set_add(&slots, slot);
    }
    set_dropping(m, DROP_MOVED_KEYS, move_of(m)->id, &slots);
}

/* A copy waits for a running operation, which has a lock on every source. Incomplete data makes it fail,
 * because the restore that completes the data cannot begin while the plan runs. */
static void yield_to_operations(struct migration *m) {
    const char *running = m->parts.obstacle(m->parts.owner, OPERATION_MOVE);
    const char *unfinished = m->parts.unfinished(m->parts.owner);
    if (running == NULL && rests(m)) running = "a long query";
    if (running == NULL && unfinished == NULL) return;
    m->may_send = false;
    m->report.phase = running ? PHASE_WAITING : PHASE_REFUSED;
    if (running)
        snprintf(m->report.reason, sizeof(m->report.reason), "%s is running", running);
    else
        snprintf(m->report.reason, sizeof(m->report.reason),
                 "its data is incomplete, because %s has not finished; see 'torc-ctl check'", unfinished);
}

/* Returns whether the slots are frozen or kept. */
static bool update_source(struct migration *m, uint64_t stored_version) {
    const struct guard *g = m->parts.guard;
    const struct move *move = move_of(m);
    if (m->export && (export_is_abandoned(m->export) || export_move_id(m->export) != move->id))
        export_destroy(&m->export);
    bool has_keys = m->parts.keyspace->move_mark.dropped_id != move->id;
    /* Only the latest move is in the record, so no restart may bring the keys back after the next has begun.
     */
    bool dropped = move->state == MOVE_DROP && !has_keys && is_own_group(m, move->source);
    bool saved = dropped && is_durable(m);
    bool awaits_freeze = m->export && move->state == MOVE_COPY && m->frozen_id != move->id;
    bool may_freeze = closing_update(&m->closing, &m->parts, awaits_freeze,
                                     awaits_freeze && export_is_caught_up(m->export));
    struct move_source_input in = {
        .stored_version = stored_version,
        .frozen_id = m->frozen_id,
        .sending = m->export != NULL,
        .caught_up = may_freeze,
        .has_keys = has_keys,
        .replicated = dropped && safety_ask(m->parts.guard, m->marked, SAFE_ON_REPLICAS) && saved};
    struct move_source_step step = move_source_step(&g->record, g->group, &in);
    m->may_send = step.may_send;
    if (step.frozen_id && step.frozen_id != m->frozen_id) closing_note_freeze(&m->closing, &m->parts);
    m->frozen_id = step.frozen_id;
    bool frozen = step.phase == PHASE_FROZEN;
    closing_apply(&m->closing, &m->parts, frozen);
    if (m->export && !step.may_send) export_destroy(&m->export);
    if (m->export && (step.keep || (frozen && closing_is_safe(&m->closing, &m->parts))))
        export_finish(m->export);

    bool came_back = move->state == MOVE_DONE && is_own_group(m, move->source) && has_keys;
    if (came_back && m->dropping == DROP_NOTHING) drop_returned_keys(m);
    must(!step.drop || (move->state != MOVE_COPY && m->export == NULL));
    if (step.drop && m->dropping != DROP_UNUSED_COPY)
        set_dropping(m, DROP_MOVED_KEYS, move->id, &move->slots);
    if (step.phase != PHASE_NONE) {
        m->report.phase = step.phase;
        if (m->export) export_report(m->export, &m->report);
        closing_report(&m->closing, &m->report);
        if (dropped && !saved) report_files(m, "source");
        if (step.drop) {
            m->report.keys_done = m->drop.dropped;
            m->report.keys_total = m->drop_total;
        }
    }
    if (step.may_send && move->state == MOVE_COPY && m->export == NULL && step.frozen_id == 0)
        yield_to_operations(m);
    return step.frozen_id || step.keep;
}

/* --- the target --- */

static void begin_import(struct migration *m) {
    const struct move *move = move_of(m);
    struct move_mark mark = m->parts.keyspace->move_mark;
    must(move_is_active(move) && mark.copy_id == 0 && mark.live_id != move->id);
    mark.copy_id = move->id;
    mark.complete = false;
    mark.slots = move->slots;
    /* A group without slots has missed the changes of the functions. The source sends the current ones. */
    if (m->parts.guard->group->slots == 0) state_leave_deployment(m->parts.keyspace);
    write_mark(m, &mark);
    if (is_automatic(m)) move_log_announce(&m->log, true);
    inherited_watches_begin_import(m->parts.keyspace);
    import_begin(&m->import);
    log_notice(m->parts.log, "Slot move %" PRIu64 ": fetching %u slots from '%s'", move->id,
               slot_set_count(&move->slots), move->source);
}

static void end_import_if_over(struct migration *m) {
    struct import *im = &m->import;
    if (im->state == IMPORT_IDLE || import_is_running(im)) return;
    if (im->state == IMPORT_COMPLETE) {
        struct move_mark mark = m->parts.keyspace->move_mark;
        must(mark.copy_id == im->move.id);
        mark.complete = true;
        write_mark(m, &mark);
    } else {
        m->failed_id = im->move.id;
        m->failure.phase = im->state == IMPORT_REFUSED ? PHASE_REFUSED : PHASE_FAILED;
        memcpy(m->failure.reason, im->reason, sizeof(m->failure.reason));
        m->retry_us = io_now_us(m->parts.io) + RETRY_US;
        m->stats.failed_imports++;
        log_warning(m->parts.log, "Slot move %" PRIu64 " failed: %s", im->move.id, im->reason);
    }
    import_end(im);
}

static void go_live(struct migration *m) {
    struct keyspace *ks = m->parts.keyspace;
    unsigned slots = slot_set_count(&ks->move_mark.slots);
    must(ks->move_mark.complete && ks->move_mark.copy_id == move_of(m)->id);
    must(move_of(m)->state != MOVE_COPY &&
         move_of(m)->state != MOVE_ABORTED); /* the sentinels have committed */
    inherited_watches_end_import(ks);
    m->stats.slots_received += slots;
    log_notice(m->parts.log, "Slot move %" PRIu64 ": serving %u new slots", ks->move_mark.copy_id, slots);
    write_mark(m, &(struct move_mark){.live_id = ks->move_mark.copy_id,
                                      .dropped_id = ks->move_mark.dropped_id,
                                      .record_version = m->parts.guard->record.version});
}

/* The source deletes its keys after LIVE, so by then the copy must be on the disk. */
static bool copy_is_safe(struct migration *m, bool live) {
    bool written = live ? is_durable(m) : safety_ask(m->parts.guard, m->marked, SAFE_IN_JOURNAL);
    return safety_ask(m->parts.guard, m->marked, SAFE_FROM_FAILOVER) && written &&
           (!live || safety_ask(m->parts.guard, m->marked, SAFE_ON_STANDBY));
}

static struct move_target_step target_step(struct migration *m, uint64_t stored_version) {
    const struct guard *g = m->parts.guard;
    const struct move *move = move_of(m);
    const struct move_mark *mark = &m->parts.keyspace->move_mark;
    bool live = mark->live_id == move->id,
         reports = live ? move->state == MOVE_MOVED : move_is_active(move) && mark->complete;
    struct move_target_input in = {.stored_version = stored_version,
                                   .copy_id = mark->copy_id,
                                   .complete = mark->complete,
                                   .live_id = mark->live_id,
                                   .fetching = import_is_running(&m->import),
                                   .replicated = reports && copy_is_safe(m, live)};
    return move_target_step(&g->record, g->group, &in);
}

/* Returns whether commands for the slots must wait. */
static bool update_target(struct migration *m, uint64_t stored_version) {
    const struct move *move = move_of(m);
    const struct move_mark *mark = &m->parts.keyspace->move_mark;
    if (m->import.state != IMPORT_IDLE && m->import.move.id != move->id) import_end(&m->import);
    if (may_write(m)) end_import_if_over(m);
    struct move_target_step step = target_step(m, stored_version);
    if (step.action == TARGET_GO_LIVE && may_write(m)) {
        go_live(m);
        step = target_step(m, stored_version);
    }
    bool has_failed = m->failed_id == move->id, awaits_abort = has_failed && move->state == MOVE_COPY;
    if (step.action == TARGET_DISCARD && (import_is_running(&m->import) || m->import.state == IMPORT_IDLE)) {
        import_end(&m->import);
        if (mark->copy_id) set_dropping(m, DROP_UNUSED_COPY, mark->copy_id, &mark->slots);
    } else if (step.action == TARGET_FETCH && !awaits_abort && rests(m)) {
        m->report.phase = PHASE_WAITING;
        snprintf(m->report.reason, sizeof(m->report.reason), "a long query is running");
        return step.hold;
    } else if (step.action == TARGET_FETCH && !awaits_abort && may_write(m) && m->dropping == DROP_NOTHING &&
               !pinning_is_busy(&m->pinning) && io_now_us(m->parts.io) >= m->retry_us) {
        begin_import(m);
    }
    if (step.phase == PHASE_NONE) return step.hold;
    m->report.phase = step.phase;
    if (import_is_running(&m->import)) import_report(&m->import, &m->report);
    if (step.phase == PHASE_WAITING) {
        if (mark->live_id == move->id && !is_durable(m))
            report_files(m, "target");
        else if (mark->live_id == move->id && !safety_ask(m->parts.guard, m->marked, SAFE_ON_STANDBY))
            snprintf(m->report.reason, sizeof(m->report.reason),
                     "the standby site is still receiving the keys");
        delays_report_replicas(m->parts.guard, &m->report);
    }
    if (awaits_abort) m->report.phase = m->failure.phase;
    if (has_failed && !mark->complete && mark->live_id != move->id && m->report.reason[0] == 0)
        memcpy(m->report.reason, m->failure.reason, sizeof(m->report.reason));
    return step.hold;
}

/* --- other roles --- */

/* A replica, or a primary that is fenced or loading, copies and deletes nothing. */
static void update_bystander(struct migration *m) {
    const struct move *move = move_of(m);
    if (m->export) export_destroy(&m->export);
    import_end(&m->import);
    m->dropping = DROP_NOTHING;
    m->may_send = false;
    m->epoch = 0;
    m->closing.move_id = 0;
    closing_apply(&m->closing, &m->parts, false);
    bool may_lead_again =
        guard_is_primary(m->parts.guard) || guard_state_is_fenced_primary(m->parts.guard->state);
    if (may_lead_again) return; /* so frozen slots stay frozen */
    m->frozen_id = 0;
    bool has_moved = move->state == MOVE_MOVED || move->state == MOVE_DROP;
    bool lags = is_own_group(m, move->target) && m->parts.keyspace->move_mark.live_id != move->id;
    enum cluster_moving moving = lags                            ? CLUSTER_ARRIVING
                                 : is_own_group(m, move->source) ? CLUSTER_LEAVING
                                                                 : CLUSTER_NOT_MOVING;
    set_moving(m, has_moved ? moving : CLUSTER_NOT_MOVING, move->id);
}

/* --- each turn --- */

static void send_report(struct migration *m) {
    int64_t now_us = io_now_us(m->parts.io);
    bool due = m->report.phase != m->reported_phase || now_us - m->reported_us >= REPORT_US;
    m->reported_phase = m->report.phase;
    if (m->report.phase == PHASE_NONE || !due) return;
    bool is_prepared = m->report.phase == PHASE_FROZEN || m->report.phase == PHASE_READY;
    m->report.clock_s = is_prepared ? history_clock_offer(m->parts.keyspace, m->report.id) : 0;
    struct buf text = {0};
    move_report_print(&m->report, &text);
    (void)heartbeat_broadcast(&m->parts.guard->heartbeat, "MOVE", buf_cstr(&text));
    buf_deinit(&text);
    m->reported_us = now_us;
}

/* After a takeover, the target may lack keys that the record tells this server to delete. */
static void compare_held_slots(struct migration *m) {
    const struct move *move = move_of(m);
    bool has_moved_keys = held_slots_compare(&m->held);
    unit_end(m->parts.keyspace, NULL);
    if (!has_moved_keys || !is_own_group(m, move->source) ||
        (move->state != MOVE_DROP && move->state != MOVE_DONE))
        return;
    struct move_mark mark = m->parts.keyspace->move_mark;
    mark.dropped_id = move->id;
    write_mark(m, &mark);
    if (m->dropping == DROP_MOVED_KEYS) m->dropping = DROP_NOTHING;
}

static void update_primary(struct migration *m) {
    const struct guard *g = m->parts.guard;
    if (m->epoch != g->epoch + 1) m->marked = safety_present_point(m->parts.guard);
    m->epoch = g->epoch + 1;
    if (may_write(m)) move_replay_check_last_move(&m->replay);
    /* A higher version comes from the files of another deployment. */
    if (m->parts.keyspace->move_mark.record_version > g->record.version && may_write(m))
        write_record_version(m);
    uint64_t stored_version = safety_record_version(m->parts.guard);
    bool was_finished = m->export && export_is_finished(m->export);
    bool arriving = update_target(m, stored_version), leaving = update_source(m, stored_version);
    /* The stream ends only while commands for its slots are held. */
    must(leaving || was_finished || m->export == NULL || !export_is_finished(m->export));
    if (arriving)
        set_moving(m, CLUSTER_ARRIVING, move_of(m)->id);
    else
        set_moving(m, leaving ? CLUSTER_LEAVING : CLUSTER_NOT_MOVING,
                   m->frozen_id ? m->frozen_id : move_of(m)->id);
}

/* The counts of a move stay in its reports after the copy has ended. */
static void begin_report(struct migration *m) {
    const struct move *move = move_of(m);
    if (m->report.id != move->id) {
        m->report = (struct move_report){.id = move->id};
        m->reported_phase = PHASE_NONE;
    }
    m->report.epoch = m->parts.guard->epoch;
    m->report.phase = PHASE_NONE;
    m->report.reason[0] = 0;
}

static void exempt_buffers(struct migration *m) {
    budget_book(m->parts.keyspace->budget, ACCOUNT_BUFFERS, &m->booked_bytes,
                (m->export ? export_buffer_bytes(m->export) : 0) + import_buffer_bytes(&m->import) +
                    pin_mover_buffer_bytes(&m->pinning.mover));
}

/* Returns whether the data still lacks logged moves. Until it has them, the record is not compared with it.
 */
static bool update_replay(struct migration *m) {
    bool replays = is_primary(m) && move_replay_is_needed(&m->replay);
    if (replays) set_moving(m, CLUSTER_NOT_MOVING, 0);
    move_replay_set_active(&m->replay, replays);
    m->busy |= replays;
    if (replays) move_replay_begin(&m->replay);
    return replays;
}

void migration_update(struct migration *m) {
    const struct guard *g = m->parts.guard;
    struct keyspace *ks = m->parts.keyspace;
    if (g->record.version != m->seen_version || g->state != m->seen_state) recheck_held_commands(m);
    m->seen_version = g->record.version;
    m->seen_state = g->state;
    must(ks->conf.slotted);
    move_log_confirm(&m->log);
    if (update_replay(m)) return;
    layout_log_update(&m->layout);
    if (held_slots_are_outdated(&m->held) && may_write(m)) compare_held_slots(m);
    bool pins_busy = pinning_update(&m->pinning, is_primary(m));
    begin_report(m);
    note_interrupted(m, &ks->tasks);
    note_interrupted(m, m->parts.queries);
    if (is_primary(m))
        update_primary(m);
    else
        update_bystander(m);
    if (held_slots_are_outdated(&m->held) && may_write(m)) held_slots_note(&m->held);
    send_report(m);
    measure_pause(m);
    note_unlogged_changes(m, pins_busy);
    bool copies = m->export || m->import.state != IMPORT_IDLE, was_busy = m->busy;
    unit_attach(ks, SINK_TAP, &m->tap, copies);
    exempt_buffers(m);
    m->busy = pins_busy || takes_part(m) || copies || m->dropping || m->moving || m->frozen_id ||
              (guard_is_primary(g) && (ks->move_mark.copy_id || held_slots_are_outdated(&m->held)));
    int64_t now_us = io_now_us(m->parts.io);
    if (m->busy && !io_timer_is_set(&m->tick)) io_timer_set(m->parts.io, &m->tick, now_us + REPORT_US);
    if (was_busy && !m->busy) io_timer_set(m->parts.io, &m->save, now_us + SAVE_US);
}

static bool may_import(const struct migration *m) {
    return may_write(m) && !move_log_lags(&m->log);
}

static bool has_work(const struct migration *m) {
    if (m->replay.holds) return may_write(m) && m->replay.jobs == 0 && !move_replay_waits(&m->replay);
    return (m->export && export_has_work(m->export)) || (may_import(m) && import_has_work(&m->import)) ||
           may_drop(m) || pinning_has_work(&m->pinning);
}

/* Copies or deletes for about a millisecond. */
static void work(struct migration *m) {
    uint64_t offset = m->parts.repl->stream.applied;
    if (m->export) export_work(m->export);
    if (may_write(m)) move_replay_work(&m->replay);
    if (may_import(m)) import_work(&m->import);
    if (may_drop(m)) drop_keys(m);
    if (is_primary(m)) pinning_work(&m->pinning);
    if (m->parts.repl->stream.applied != offset) replicas_request_acks(&m->parts.repl->replicas);
    migration_update(m);
}

/* --- the journal, and the target's requests --- */

static uint64_t on_record(void *owner, int db_index, const struct slice *argv, int argc) {
    struct migration *m = owner;
    if (m->import.writing) return 0;
    const struct command_spec *spec = copy_stream_command(argv, argc);
    const struct database *db = keyspace_database(m->parts.keyspace, db_index < 0 ? 0 : db_index);
    int slot = spec && copy_stream_carries(spec) ? cluster_slot_of(db, spec, argv, argc) : CLUSTER_NO_SLOT;
    if (slot == CLUSTER_NO_SLOT) return 0;
    if (m->export) export_take_record(m->export, slot, db_index, spec, argv, argc);
    import_take_record(&m->import, slot);
    return 0;
}

static void on_session_gone(void *owner, struct session *s) {
    struct migration *m = owner;
    if (m->export) export_session_gone(m->export, s);
    if (m->started) pin_exports_session_gone(&m->pinning.mover.exports, s);
}

static void begin_export(struct migration *m, struct call *call, uint64_t id, uint64_t stated_level) {
    const struct move *move = move_of(m);
    if (!m->may_send || pinning_is_busy(&m->pinning) || id != move->id) {
        resp_error(call->reply,
                   "TRYAGAIN This server is not the source of that move, or does not know it yet");
        return;
    }
    if (delays_would_last(m->parts.guard)) {
        resp_error(call->reply, "ERR it " DELAYS_DAMAGE_REASON);
        return;
    }
    unsigned level = feature_level_known(stated_level);
    unsigned needed = export_level_needed(m->parts.keyspace, &move->slots);
    if (needed > level) {
        resp_errorf(
            call->reply,
            "ERR the slots need feature level %u, but the target or one of its replicas has level %u: "
            "upgrade all servers of '%s'",
            needed, level, move->target);
        return;
    }
    if (m->export) export_destroy(&m->export);
    m->export = export_create(&m->parts, move, level, call);
    log_notice(m->parts.log, "Slot move %" PRIu64 ": sending %u slots to '%s'", id,
               slot_set_count(&move->slots), move->target);
    migration_update(m);
}

/* The freeze happens here, between two commands, so the same reply can end the stream. */
static void cmd_fetchslots(struct call *call) {
    struct migration *m = call->module;
    int64_t numbers[3] = {0};
    if (call->argc > 5) {
        call_error_arity(call);
        return;
    }
    if (!call->keyspace->conf.slotted) {
        resp_error(call->reply, "ERR This instance has cluster support disabled");
        return;
    }
    bool wants_ttls = call->argc == 4 && slice_is(call->argv[3], "ttls");
    bool wants_watches = call->argc == 4 && slice_is(call->argv[3], "watches");
    for (int i = 2; i < call->argc - wants_ttls - wants_watches; i++)
        if (!call_int64_range(call, i, 0, INT64_MAX, &numbers[i - 2], NULL)) return;
    uint64_t id = (uint64_t)numbers[0];
    if (wants_watches) {
        if (m->export && export_serves(m->export, call->session, id)) export_enable_watches(m->export);
        pin_exports_enable_watches(&m->pinning.mover.exports, call->session);
        resp_ok(call->reply);
        return;
    }
    if (wants_ttls) {
        bool is_served = m->export && export_serves(m->export, call->session, id);
        if (is_served) export_enable_ttls(m->export);
        resp_int(call->reply, is_served ? (int64_t)export_unmovable_bytes(m->export) : 0);
        return;
    }
    if (id && id == m->parts.guard->record.pin_change.id) {
        pin_mover_serve(&m->pinning.mover, call, numbers + 1);
        return;
    }
    if (call->argc < 5) {
        begin_export(m, call, id, (uint64_t)numbers[1]);
        return;
    }
    if (m->export && export_serves(m->export, call->session, id)) {
        export_note_progress(m->export, (uint64_t)numbers[1], (uint64_t)numbers[2]);
        migration_update(m);
    }
    if (m->export && export_serves(m->export, call->session, id))
        export_reply(m->export, call->reply);
    else if (id == move_of(m)->id)
        resp_error(call->reply, "ERR the source no longer sends the slots");
    else
        resp_error(call->reply, "TRYAGAIN This server does not know that move or change of pins");
    exempt_buffers(m);
}

const struct command_binding migration_bindings[] = {{CMD_CLUSTER_FETCHSLOTS, cmd_fetchslots},
                                                     COMMAND_BINDINGS_END};

/* --- start and stop --- */

/* The turn that follows sends the report and checks the timeouts. */
static void on_tick(struct io_timer *timer) {}

void migration_start(struct migration *m, const struct migration_parts *parts) {
    m->parts = *parts;
    m->started = true;
    m->held.parts = m->layout.parts = m->log.parts = &m->parts;
    m->replay = (struct move_replay){.parts = &m->parts, .log = &m->log, .held = &m->held};
    import_init(&m->import, &m->parts);
    pinning_start(&m->pinning, &m->parts);
    m->tap = (struct journal_sink){m, on_record};
    io_timer_init(&m->tick, on_tick);
    io_timer_init(&m->save, on_save_due);
}

static bool migration_stop(void *self) {
    struct migration *m = self;
    if (!m->started) return true;
    if (m->export) export_destroy(&m->export);
    unit_attach(m->parts.keyspace, SINK_TAP, &m->tap, false);
    io_timer_cancel(m->parts.io, &m->tick);
    io_timer_cancel(m->parts.io, &m->save);
    m->busy = false;
    bool pins_drained = pin_mover_stop(&m->pinning.mover);
    move_replay_set_active(&m->replay, false);
    delete_unneeded_logs(m, NULL);
    bool logs_drained = move_log_stop(&m->log) && m->replay.jobs == 0;
    return import_stop(&m->import) && pins_drained && logs_drained;
}

void migration_deinit(struct migration *m) {
    if (!m->started) return;
    migration_stop(m);
    while (!move_log_stop(&m->log) || m->replay.jobs)
        io_turn(m->parts.io, -1);
    import_deinit(&m->import);
    move_replay_deinit(&m->replay);
    buf_deinit(&m->log.listed);
    buf_deinit(&m->held.text);
    buf_deinit(&m->layout.text);
}

/* --- the module --- */

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, migration_bindings, self);
}

static bool is_slotted(void *self) {
    return ((const struct migration *)self)->parts.keyspace->conf.slotted;
}

static int64_t next_due_us(void *self, const struct loop *loop) {
    const struct migration *m = self;
    return unlikely(m->busy) && !*loop->saving && has_work(m) ? 0 : MODULE_IDLE;
}

static void follow_record(void *self, struct loop *loop) {
    struct migration *m = self;
    const struct guard *g = m->parts.guard;
    bool is_due = m->busy || g->record.version != m->seen_version || g->state != m->seen_state ||
                  m->parts.keyspace->pins_serial != m->pinning.shown_serial ||
                  (m->parts.keyspace->pin_mark.id && guard_is_primary(g));
    if (unlikely(is_due) && !*loop->saving) migration_update(m);
}

/* The final snapshot must not wait for the walk of a slot. */
static void move_slots(void *self, struct loop *loop) {
    struct migration *m = self;
    if (likely(!m->busy)) return;
    if (*loop->saving) {
        if (m->export) export_fail(m->export, "the source is shutting down");
        pin_exports_clear(&m->pinning.mover.exports);
    } else if (!loop_turn_is_over(loop)) {
        work(m);
        repl_propagate(m->parts.repl);
    }
}

const struct module migration_module = {
    .bind = bind_commands,
    .info = migration_register_info,
    .in_use = is_slotted,
    .next_due_us = next_due_us,
    .step = {[STAGE_PREPARE] = follow_record,
             [STAGE_BACKGROUND] = move_slots,
             [STAGE_TICK] = delete_unneeded_logs},
    .session_gone = on_session_gone,
    .stop = migration_stop,
    .stop_phase = STOP_WRITERS,
};
