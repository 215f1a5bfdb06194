/* Start and stop of the guard, its work at the beginning of each turn, and the gates that block clients.
 *
 *      guard_start ─► the data is loaded ─► guard_ready ─► turns ─► guard_stop ─► guard_mark_clean_shutdown
 *
 * Every change is first written to torc.guard. Only the completion of that write (on_stored) applies it
 * and replies to the sentinel. A fenced replica rejects data commands with an error, because it may take
 * long to catch up. A primary that is fenced or has no lease holds them instead, because it soon learns
 * its new role. */
#include "server/coordination/guard/guard.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/failover/stream_epoch.h"
#include "common/protocol/own_requests.h"
#include "server/cluster/only_shard.h"
#include "server/coordination/guard/guard_int.h"

#define RETRY_US 50000

/* --- gates for clients --- */

static bool is_fenced_replica(void *owner) {
    const struct guard *g = owner;
    return g->state == GUARD_FENCED_REPLICA;
}

/* The error begins with LOADING, because client libraries know that prefix and retry. */
static struct exec_verdict reject_data_commands(void *owner, struct call *call) {
    if (readiness_allows_while_waiting(owner, call)) return EXEC_PASS;
    /* A sentinel on the same full disk cannot end the fence until space is reclaimed. */
    if (call->spec->id == CMD_BGSAVE && call->argc > 1 && slice_is(call->argv[1], "reclaim"))
        return EXEC_PASS;
    return exec_refusal(
        "LOADING this server has restarted, and waits for its sentinels to say whether it is up to date");
}

static bool holds_commands(void *owner) {
    struct guard *g = owner;
    return guard_state_holds_commands(g->state) || disk_failure_holds_writes(g);
}

/* A proxy's PUBLISH is held too. Otherwise its message would wait in the relay, and a later request that is
 * redirected could overtake it. */
static struct exec_verdict hold_command(void *owner, struct call *call) {
    const struct guard *g = owner;
    if (!guard_state_holds_commands(g->state)) return exec_hold_possible_writes(call);
    bool publishes = call->spec->id == CMD_PUBLISH || call->spec->id == CMD_SPUBLISH;
    if (publishes && call->session->flags & SESSION_HALTS_WAITS) return EXEC_HOLD;
    /* The watches have been handed over, so the successor would not know of this one. */
    if (call->spec->id == CMD_WATCH && call->session->flags & SESSION_PROXY) return EXEC_HOLD;
    return exec_hold_data_access(owner, call);
}

static void on_dismissal(struct io_timer *timer) {
    struct guard *g = LIST_OWNER(timer, struct guard, dismissal);
    if (!repl_is_replica(g->parts.repl)) return;
    if (!exec_has_held(g->parts.exec, HOOK_UNCONFIRMED_PRIMARY))
        g->parts.dismiss(g->parts.owner);
    else /* held commands get their replies first */
        io_timer_set(g->parts.io, timer, io_now_us(g->parts.io) + RETRY_US);
}

/* --- commands that wait for the disk --- */

bool guard_is_candidate(const struct guard *g) {
    return g->state == GUARD_FOLLOWING && g->store.now.fence_epoch > g->group->epoch;
}

bool guard_stores_promotion(const struct guard *g) {
    const struct guard_store *store = &g->store;
    return store->wanted > store->written && store->next.primary_epoch > store->now.primary_epoch;
}

/* Answers the sessions that wait for the state file's writes up to number `last`. */
static void answer_waiters(struct guard *g, uint64_t last, const char *error) {
    WAIT_EACH(w, &g->waiters) {
        const struct guard_waiter *waiter = w->owner;
        if (waiter->write == GUARD_ELECTION ? guard_is_candidate(g) : waiter->write > last) continue;
        struct resp_mark before = resp_mark(&w->session->reply);
        if (error && waiter->answer != guard_answer_status)
            resp_errorf(&w->session->reply, "ERR This cannot be kept on the disk: %s", error);
        else
            waiter->answer(g, w->session);
        wait_answered(w, before);
    }
}

void guard_on_election_timeout(struct wait *w) {
    struct guard *g = LIST_OWNER(w->queue, struct guard, waiters);
    struct guard_waiter *waiter = w->owner;
    waiter->write = guard_stores_promotion(g) ? g->store.wanted : 0;
    wait_set_deadline(w, INT64_MAX, 0);
    answer_waiters(g, g->store.written, NULL);
}

static void on_stored(void *owner, const char *error) {
    struct guard *g = owner;
    if (error && !g->has_store_failed)
        log_warning(g->parts.log, "What sentinels ask for cannot be kept on the disk: %s", error);
    g->has_store_failed = error != NULL;
    if (error == NULL) guard_apply_record(g);
    /* The promise and the fence hold even while the record is deferred. */
    if (g->store.now.promise.counter) guard_update_voters(g);
    g->parts.repl->membership.epoch = guard_min_epoch(g);
    answer_waiters(g, g->store.written, error);
    plan_commands_check(g);
}

/* --- a disk that hangs or fails --- */

void guard_watch_disk(struct guard *g) {
    disk_failure_tick(g);
    bool has_hung = folder_watch_hangs(&g->disk);
    folder_watch_tick(&g->disk, g->parts.aof, &g->store);
    BOARD_PUT(g->heartbeat.board.disk_wait_ms, g->disk.wait_ms);
    bool hangs = folder_watch_hangs(&g->disk);
    /* Without the log's own thread, this line could block the server on that very disk. */
    if (hangs != has_hung && g->heartbeat.started)
        log_warning(g->parts.log, hangs ? "The disk of %s hangs" : "The disk of %s works again",
                    *g->parts.dir);
    if (!hangs) return;
    /* A sentinel's PING and INFO wait behind its request. For the protocol, this error is a lost reply. */
    if (g->store.busy && g->disk.state_file.waited_us >= DISK_HANGS_MS * 1000)
        answer_waiters(g, UINT64_MAX, "the disk hangs");
    /* A replaced primary cannot store its new role, so it would hold these clients for good. */
    if (g->state == GUARD_PRIMARY_EXPIRED) g->parts.dismiss_waiting(g->parts.owner);
}

/* --- turns --- */

static bool syncs_first(const struct guard *g) {
    const struct aof_conf *conf = &g->parts.aof->conf;
    return conf->appendonly && conf->fsync == JOURNAL_SYNC_ALWAYS;
}

/* Stores three facts without a request from a sentinel: the member's past (stops.c), a fence at the epoch of
 * a newer primary that the link has met, and whether writes are synced before they are acknowledged, which
 * the next start needs to know. */
static void store_local_changes(struct guard *g) {
    struct durable_state *next = &g->store.next;
    uint64_t newer_epoch = g->parts.repl->uplink.newer_epoch;
    bool syncs = syncs_first(g),
         newer_primary = newer_epoch > guard_min_epoch(g) && newer_epoch > next->fence_epoch;
    int64_t now_us = io_now_us(g->parts.io);
    if (g->store.busy || now_us - g->last_write_us < RETRY_US) return;
    if (likely(!guard_update_past(g) && !newer_primary && syncs == next->synced)) return;
    g->last_write_us = now_us;
    next->synced = syncs;
    if (newer_primary)
        guard_store_raise_fence(&g->store, newer_epoch);
    else
        guard_store_write(&g->store);
}

/* Notes what the replication link did to the data: it was dropped for a full sync, or it has caught up. */
static void track_replica_progress(struct guard *g) {
    const struct uplink *u = &g->parts.repl->uplink;
    if (g->parts.persist->data_dropped) {
        if (u->old_data == OLD_DATA_GONE) g->data_complete = false;
        g->caught_up_epoch = GUARD_NO_EPOCH;
    }
    /* A snapshot has all that this server ever acknowledged, which is what a fence quorum needs. Readers and
     * other failovers also expect the writes that arrived with the snapshot. */
    bool catches_up = uplink_caught_up(u) && g->caught_up_epoch != (int64_t)u->epoch;
    if (catches_up && (uplink_is_in_sync(u) || (g->group && record_fence_quorum(g->group))))
        g->data_complete = true;
    if (catches_up && uplink_shown_state(u) == UPLINK_UP) {
        g->caught_up_epoch = (int64_t)u->epoch;
        g->replaced_us = 0;
        if (guard_state_withholds_replies(g->state)) guard_fail_withheld_replies(g);
        guard_state_change(&g->state, GUARD_JOINING); /* a fenced replica serves reads again */
        log_notice(g->parts.log, "This replica has all that its primary had, in epoch %llu",
                   (unsigned long long)u->epoch);
    }
    guard_update_replica_state(g);
}

void guard_poll(struct guard *g) {
    if (unlikely(g->deferred_by_script)) guard_apply_record(g);
    if (unlikely(!guard_state_is_managed(g->state))) return; /* it was removed, or is not adopted yet */
    BOARD_PUT(g->heartbeat.board.turn_since_us, io_elapsed_us(g->parts.io));
    if (g->state == GUARD_LOADING) return;
    store_local_changes(g);
    guard_poll_confirmation(g);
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

/* --- role, start and stop --- */

bool guard_reports_primary(const struct guard *g) {
    return guard_member_state(g) == MEMBER_LEADING || !repl_is_replica(g->parts.repl);
}

uint64_t guard_epoch(const struct guard *g) {
    return guard_reports_primary(g) ? g->epoch : g->parts.repl->uplink.epoch;
}

static const struct record_group *own_group(void *owner) {
    return ((const struct guard *)owner)->group;
}

static bool has_lease(void *owner) {
    const struct guard *g = owner;
    return g->state == GUARD_PRIMARY && (!g->option_needs_lease || guard_lease_ms(g) != 0);
}

static void pass_on_announcement(void *owner, struct slice text) {
    const struct guard *g = owner;
    struct buf hello = {0};
    buf_append_str(&hello, HELLO_OF_SERVER " ");
    buf_append_slice(&hello, text);
    g->parts.publish_hello(g->parts.owner, buf_slice(&hello));
    buf_deinit(&hello);
}

static bool replica_counts(void *owner, const struct replica *replica) {
    return guard_replica_counts(owner, replica);
}

/* Nothing to do: waking the loop is enough, because the turn that follows checks the lease and
 * whether the record is confirmed. */
static void on_renewed(void *owner) {}

void guard_register_options(void *self, struct conf *conf) {
    struct guard *g = self;
    static const struct conf_option options[] = {
        CONF_OPT_BOOL("primary-needs-lease", struct guard, option_needs_lease, "yes"),
        CONF_OPT_BOOL("sentinel-managed", struct guard, option_managed, "no"),
    };
    conf_register(conf, options, CONF_COUNT(options), g, g);
    announcer_register_options(&g->announcer, conf);
}

bool guard_start(struct guard *g, const struct guard_parts *parts) {
    struct buf error = {0};
    g->parts = *parts;
    g->store.io = parts->io;
    g->store.server = (struct state_file_owner){.io = parts->io, .files = parts->files, .port = parts->port};
    buf_append_str(&g->store.server.dbfilename, parts->persist->conf.dbfilename);
    g->store.done = on_stored;
    g->store.owner = g;
    g->caught_up_epoch = GUARD_NO_EPOCH;
    io_timer_init(&g->dismissal, on_dismissal);
    heartbeat_init(&g->heartbeat, parts->io, parts->log);
    g->heartbeat.run_id = parts->run_id;
    g->heartbeat.move_support = cluster_enabled(parts->cluster) ? MOVE_SUPPORTED : MOVE_NO_CLUSTER_MODE;
    g->heartbeat.renewed = on_renewed;
    g->heartbeat.owner = g;
    announcer_init(&g->announcer,
                   &(struct announcer_parts){&g->record, &g->heartbeat, &parts->repl->uplink.parts});
    exec_add_hook(parts->exec, &(struct exec_hook){HOOK_FENCED_REPLICA, g, is_fenced_replica,
                                                   .admit = reject_data_commands});
    exec_add_hook(parts->exec,
                  &(struct exec_hook){HOOK_UNCONFIRMED_PRIMARY, g, holds_commands, .admit = hold_command});
    stale_data_start(g);
    disk_failure_start(g);
    readiness_add_gate(g);
    parts->repl->replicas.counts = replica_counts;
    parts->repl->replicas.counts_owner = g;
    folder_watch_set_folder(&g->disk, parts->io, *parts->dir);
    bool ok = guard_store_open(&g->store, *parts->dir, &error);
    if (ok && g->store.now.record.len) ok = record_parse(&g->record, buf_slice(&g->store.now.record), &error);
    if (!ok)
        log_warning(parts->log, "Fatal error: what was agreed with sentinels, torc.guard, cannot be read: %s",
                    buf_cstr(&error));
    buf_deinit(&error);
    announcer_choose_primary(&g->announcer, &g->store.next);
    g->group = record_group_of(&g->record, slice_of(g->store.now.member));
    g->data_complete = true;
    parts->repl->membership.request_handover = guard_request_handover;
    parts->repl->membership.cancel_handover = guard_cancel_handover;
    parts->repl->membership.check_replica = guard_check_replica;
    parts->repl->membership.group_of = own_group;
    parts->repl->membership.has_lease = has_lease;
    parts->repl->membership.is_unconfirmed_after = guard_is_unconfirmed_after;
    parts->repl->membership.pass_on_announcement = pass_on_announcement;
    parts->repl->membership.owner = g;
    g->backup.since_us = g->backup.promised_us = io_elapsed_us(parts->io);
    if (!ok || g->group == NULL) return ok;
    guard_state_change(&g->state, GUARD_LOADING);
    cluster_choose_shown_mode(parts->cluster, &g->record);
    guard_set_membership(g);
    guard_update_voters(g);
    parts->repl->membership.unconfirmed = true;
    parts->keyspace->follows = true; /* only the primary may expire keys, also during loading */
    log_notice(parts->log, "This server is a member of '%s', which sentinels manage: it waits for them",
               g->group->name);
    return true;
}

/* Whether the loaded files hold every write that this server ever acknowledged. */
static bool files_are_complete(const struct guard *g) {
    const struct durable_state *k = &g->store.now;
    if (guard_has_lost_files(g)) return false;
    if (k->clean && g->parts.repl->stream.applied == k->clean_offset) return true;
    /* A replica acknowledges a write before it syncs it, so `appendfsync always` proves nothing for a
     * replica. It does for a former primary whose stream has an entry of its own epoch: syncing that entry
     * synced all that came before. */
    bool was_primary =
        k->primary_epoch && k->primary_epoch == stream_epoch_of(slice_of(g->parts.repl->stream.id));
    return was_primary && k->synced && syncs_first(g);
}

void guard_ready(struct guard *g) {
    bool managed = guard_state_is_managed(g->state);
    must(guard_state_is_loading(g->state));
    must(!managed || repl_is_replica(g->parts.repl)); /* a restarted member never resumes as a primary */
    guard_state_change(&g->state, managed ? GUARD_FENCED_REPLICA : GUARD_UNMANAGED);
    readiness_begin_wait(g);
    if (g->store.next.member[0] == 0) return;
    if (managed) guard_restore_stream(g);
    if (managed) g->data_complete = files_are_complete(g);
    g->store.next.clean = false;  /* a crash from now on may lose writes */
    guard_store_write(&g->store); /* on_stored then applies the record */
}

bool guard_stop(void *self) {
    struct guard *g = self;
    if (g->parts.io) io_timer_cancel(g->parts.io, &g->dismissal);
    wait_cancel(g->plan_waiter.wait);
    if (g->is_announcing) return false;
    bool silent = announcer_stop(&g->announcer);
    return heartbeat_stop(&g->heartbeat) && silent && !g->store.busy;
}

void guard_deinit(struct guard *g) {
    announcer_deinit(&g->announcer);
    guard_store_deinit(&g->store);
    record_deinit(&g->record);
}

void guard_follow_dir(struct guard *g) {
    if (g->parts.io == NULL) return;
    folder_watch_set_folder(&g->disk, g->parts.io, *g->parts.dir);
    guard_store_move(&g->store, *g->parts.dir);
}

/* --- INFO --- */

static void write_info(struct buf *out, void *module) {
    const struct guard *g = module;
    if (!guard_state_is_managed(g->state) && !g->option_managed) return;
    buf_printf(out, "sentinel_managed:%d\r\n", g->option_managed);
    if (!guard_state_is_managed(g->state)) return;
    buf_printf(out, "guard_deployment:%016llx\r\n", (unsigned long long)g->record.deployment);
    buf_printf(out, "guard_group:%s\r\nguard_state:%s\r\nguard_epoch:%llu\r\nguard_record_version:%llu\r\n",
               g->group ? g->group->name : "", member_state_name(guard_member_state(g)),
               (unsigned long long)guard_min_epoch(g), (unsigned long long)g->record.version);
    buf_printf(out, "guard_priority:%d\r\n", g->parts.repl->conf.priority);
    buf_printf(out, "guard_serving:%d\r\n", !g->unavailable);
    if (g->state == GUARD_PRIMARY_EXPIRED) buf_append_str(out, "guard_lease:expired\r\n");
    const struct repl *r = g->parts.repl;
    struct slice password = {r->conf.auth_password.bytes, r->conf.auth_password.len};
    if (!acl_would_accept(g->parts.acl, r->conf.auth_user, password))
        buf_append_str(out, "guard_replication_login:rejected\r\n");
}

static void write_disk_info(struct buf *out, void *module) {
    const struct guard *g = module;
    const char *folder = *g->parts.dir;
    buf_printf(out, "data_folder:%.*s\r\ndata_disk_wait_milliseconds:%lld\r\n", (int)strcspn(folder, "\r\n"),
               folder, (long long)g->disk.wait_ms);
}

void guard_register_info(void *g, struct info_registry *registry) {
    static const struct info_section disk = {"persistence", "Persistence", INFO_DEFAULT,
                                             INFO_RANK_PERSISTENCE + 56, write_disk_info};
    static const struct info_section section = {"replication", "Replication", INFO_DEFAULT,
                                                INFO_RANK_REPLICATION + 1, write_info};
    info_register(registry, &section, g);
    info_register(registry, &disk, g);
}
