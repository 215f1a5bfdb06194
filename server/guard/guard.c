/* See guard.h: its life, and who hears nothing meanwhile. */
#include "server/guard/guard.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/record/stream_epoch.h"
#include "server/guard/guard_int.h"

#define RETRY_US 50000

/* --- what clients get --- */

static bool is_shut(void *owner) {
    const struct guard *g = owner;
    return g->state == GUARD_FENCED_REPLICA;
}

/* In words that libraries know: they ask again. */
static const char *check_shut(void *owner, const struct call *call) {
    if ((call->command_flags & COMMAND_LOADING) || call->spec->id == CMD_PING) return NULL;
    return "LOADING this server has restarted, and waits for its sentinels to say whether it is up to date";
}

static bool holds_all(void *owner) {
    const struct guard *g = owner;
    return guard_state_holds_commands(g->state);
}

static void on_dismissal(struct io_timer *timer) {
    struct guard *g = LIST_OWNER(timer, struct guard, dismissal);
    if (repl_is_replica(g->parts.repl)) g->parts.dismiss(g->parts.owner);
}

/* --- clients that wait for the disk --- */

static void session_gone(void *owner, struct session *s) {
    struct guard *g = owner;
    for (unsigned i = 0; i < g->waiter_count;)
        if (g->waiters[i].session == s)
            g->waiters[i] = g->waiters[--g->waiter_count];
        else
            i++;
}

static void answer_waiters(struct guard *g, const char *error) {
    for (unsigned i = 0; i < g->waiter_count;) {
        struct guard_waiter w = g->waiters[i];
        if (w.write > g->store.written) {
            i++;
            continue;
        }
        g->waiters[i] = g->waiters[--g->waiter_count];
        struct resp_mark before = resp_mark(&w.session->reply);
        if (error)
            resp_errorf(&w.session->reply, "ERR This cannot be kept on the disk: %s", error);
        else
            w.answer(g, w.session);
        session_answered(w.session, before);
    }
}

static void on_kept(void *owner, const char *error) {
    struct guard *g = owner;
    if (error)
        log_warning(g->parts.log, "What sentinels ask for cannot be kept on the disk: %s", error);
    else
        guard_apply_record(g);
    g->parts.repl->membership.epoch = guard_min_epoch(g); /* also while that has to wait */
    answer_waiters(g, error);
}

/* --- turns --- */

static bool syncs_first(const struct guard *g) {
    const struct aof_conf *conf = &g->parts.aof->conf;
    return conf->appendonly && conf->fsync == JOURNAL_SYNC_ALWAYS;
}

/* What is to be kept though nobody asks for it: a primary that is further than what was agreed here, and
 * whether a restart will have forgotten something. */
static void keep_what_changed(struct guard *g) {
    struct durable_state *next = &g->store.next;
    uint64_t met = g->parts.repl->uplink.met_epoch;
    bool syncs = syncs_first(g), further = met > guard_min_epoch(g) && met > next->fence_epoch;
    int64_t now_us = io_now_us(g->parts.io);
    if (likely(!further && syncs == next->synced)) return;
    if (g->store.busy || now_us - g->tried_us < RETRY_US) return;
    g->tried_us = now_us;
    if (further) next->fence_epoch = met;
    next->synced = syncs;
    guard_store_write(&g->store);
}

/* Notes what the replication link did to the data: it was dropped for a full sync, or it has caught up. */
static void track_replica_progress(struct guard *g) {
    const struct uplink *u = &g->parts.repl->uplink;
    if (u->bare) {
        g->data_complete = false;
        g->caught_up_epoch = GUARD_NO_EPOCH;
    }
    if (uplink_caught_up(u) && g->caught_up_epoch != (int64_t)u->epoch) {
        g->data_complete = true;
        g->caught_up_epoch = (int64_t)u->epoch;
        if (guard_state_withholds_replies(g->state)) guard_fail_withheld_replies(g);
        guard_state_change(&g->state, GUARD_JOINING); /* a fenced replica serves reads again */
        log_notice(g->parts.log, "This replica has all that its primary had, in epoch %llu",
                   (unsigned long long)u->epoch);
    }
    guard_update_replica_state(g);
}

void guard_poll(struct guard *g) {
    BOARD_PUT(g->heartbeat.board.turn_since_us, io_elapsed_us(g->parts.io));
    if (g->state == GUARD_LOADING) return;
    if (unlikely(g->deferred_by_script)) guard_apply_record(g);
    if (unlikely(g->state == GUARD_UNMANAGED)) return; /* that record removed this server */
    keep_what_changed(g);
    if (guard_is_primary(g)) guard_check_lease(g, false); /* no command runs without a lease */
    if (repl_is_replica(g->parts.repl)) track_replica_progress(g);
}

/* A primary that has fenced its own epoch still reports "leading" until the record names a successor: it has
 * all the data, so the sentinels may confirm it in the next epoch. */
enum member_state guard_member_state(const struct guard *g) {
    enum member_state reported = guard_state_reported(g->state);
    bool fenced_own_epoch = reported == MEMBER_FENCED && g->epoch && g->group->epoch == g->epoch;
    if (fenced_own_epoch && strcmp(g->group->primary, g->store.now.member) == 0) return MEMBER_LEADING;
    return reported;
}

/* --- life --- */

bool guard_reports_primary(const struct guard *g) {
    return guard_member_state(g) == MEMBER_LEADING || !repl_is_replica(g->parts.repl);
}

uint64_t guard_epoch(const struct guard *g) {
    return guard_reports_primary(g) ? g->epoch : g->parts.repl->uplink.epoch;
}

static bool counts(void *owner, const struct replica *replica) {
    return guard_replica_counts(owner, replica);
}

static bool never(void *owner) {
    return false;
}

/* The turn that this begins looks at the lease. */
static void on_renewed(void *owner) {}

void guard_register_options(struct guard *g, struct conf *conf) {
    static const struct conf_option options[] = {
        CONF_OPT_BOOL("primary-needs-lease", struct guard, option_needs_lease, "yes"),
    };
    conf_register(conf, options, CONF_COUNT(options), g, g);
    announcer_register_options(&g->announcer, conf);
}

bool guard_start(struct guard *g, const struct guard_parts *parts) {
    struct buf error = {0};
    g->parts = *parts;
    g->store.io = parts->io;
    g->store.files = parts->files;
    g->store.done = on_kept;
    g->store.owner = g;
    g->caught_up_epoch = GUARD_NO_EPOCH;
    io_timer_init(&g->dismissal, on_dismissal);
    heartbeat_init(&g->heartbeat, parts->io, parts->log);
    g->heartbeat.run_id = parts->run_id;
    g->heartbeat.renewed = on_renewed;
    g->heartbeat.owner = g;
    announcer_init(&g->announcer,
                   &(struct announcer_parts){&g->record, &g->heartbeat, &parts->repl->uplink.parts});
    g->gate = (struct exec_gate){.name = "guard", .owner = g, .active = is_shut, .check = check_shut};
    g->hold = (struct exec_hold){.owner = g, .active = holds_all};
    g->observer = (struct exec_observer){.owner = g, .active = never, .gone = session_gone};
    exec_add_gate(parts->exec, &g->gate);
    exec_add_hold(parts->exec, &g->hold);
    exec_add_observer(parts->exec, &g->observer);
    parts->repl->replicas.counts = counts;
    parts->repl->replicas.counts_owner = g;
    bool ok = guard_store_open(&g->store, *parts->dir, &error);
    if (ok && g->store.now.record.len) ok = record_parse(&g->record, buf_slice(&g->store.now.record), &error);
    if (!ok)
        log_warning(parts->log, "Fatal error: what was agreed with sentinels, torc.guard, cannot be read: %s",
                    buf_cstr(&error));
    buf_deinit(&error);
    g->group = record_group_of(&g->record, slice_of(g->store.now.member));
    g->data_complete = true;
    parts->repl->membership.leave = guard_request_handover;
    parts->repl->membership.stay = guard_cancel_handover;
    parts->repl->membership.owner = g;
    if (!ok || g->group == NULL) return ok;
    guard_state_change(&g->state, GUARD_LOADING);
    guard_set_membership(g);
    parts->keyspace->follows = true; /* what is due while the files are loaded is the primary's to remove */
    log_notice(parts->log, "This server is a member of '%s', which sentinels manage: it waits for them",
               g->group->name);
    return true;
}

/* Whether the files have all that this server ever acknowledged. */
static bool has_all(const struct guard *g) {
    const struct durable_state *k = &g->store.now;
    if (k->clean && g->parts.repl->stream.applied == k->clean_offset) return true;
    /* A replica says that it has a write before it is synced. What it had is, once it has led: so its stream
     * has an entry of that epoch. */
    bool led = k->primary_epoch && k->primary_epoch == stream_epoch_of(slice_of(g->parts.repl->stream.id));
    return led && k->synced && syncs_first(g);
}

void guard_ready(struct guard *g) {
    bool managed = guard_state_is_managed(g->state);
    must(guard_state_is_loading(g->state));
    must(!managed || repl_is_replica(g->parts.repl)); /* a restarted member never resumes as a primary */
    guard_state_change(&g->state, managed ? GUARD_FENCED_REPLICA : GUARD_UNMANAGED);
    if (g->store.next.member[0] == 0) return;
    if (managed) g->data_complete = has_all(g);
    g->store.next.clean = false;  /* from here on they may lack something again */
    guard_store_write(&g->store); /* then it takes its role */
}

void guard_freeze_role(struct guard *g) {
    g->server_stopping = true;
}

void guard_mark_clean_shutdown(struct guard *g) {
    if (!guard_state_is_managed(g->state) || !g->data_complete) return;
    g->store.next.clean = true;
    g->store.next.clean_offset = g->parts.repl->stream.applied;
    guard_store_write_now(&g->store);
}

bool guard_stop(struct guard *g) {
    if (g->parts.io) io_timer_cancel(g->parts.io, &g->dismissal);
    bool silent = announcer_stop(&g->announcer);
    return heartbeat_stop(&g->heartbeat) && silent && !g->store.busy;
}

void guard_deinit(struct guard *g) {
    announcer_deinit(&g->announcer);
    guard_store_deinit(&g->store);
    record_deinit(&g->record);
    mem_free(g->waiters);
}

void guard_follow_dir(struct guard *g) {
    if (g->parts.io) guard_store_move(&g->store, *g->parts.dir);
}

/* --- INFO --- */

static void write_info(struct buf *out, void *module) {
    const struct guard *g = module;
    if (!guard_state_is_managed(g->state)) return;
    buf_printf(out, "guard_group:%s\r\nguard_state:%s\r\nguard_epoch:%llu\r\nguard_record_version:%llu\r\n",
               g->group ? g->group->name : "", member_state_name(guard_member_state(g)),
               (unsigned long long)guard_min_epoch(g), (unsigned long long)g->record.version);
}

void guard_register_info(struct guard *g, struct info_registry *registry) {
    static const struct info_section section = {"replication", "Replication", INFO_DEFAULT,
                                                INFO_RANK_REPLICATION + 1, write_info};
    info_register(registry, &section, g);
}
