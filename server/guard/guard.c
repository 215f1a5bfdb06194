/* See guard.h: its life, and who hears nothing meanwhile. */
#include "server/guard/guard.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/record/stream_epoch.h"
#include "server/guard/guard_int.h"

#define RETRY_US 50000

/* --- what clients get --- */

static bool is_shut(void *owner) {
    const struct guard *g = owner;
    return g->state == GUARD_FENCED && repl_follows(g->parts.repl);
}

/* In words that libraries know: they ask again. */
static const char *check_shut(void *owner, const struct call *call) {
    if ((call->command_flags & COMMAND_LOADING) || call->spec->id == CMD_PING) return NULL;
    return "LOADING this server has restarted, and waits for its sentinels to say whether it is up to date";
}

static bool holds_all(void *owner) {
    const struct guard *g = owner;
    return g->lapsed || guard_is_held(g);
}

static void on_dismissal(struct io_timer *timer) {
    struct guard *g = LIST_OWNER(timer, struct guard, dismissal);
    if (repl_follows(g->parts.repl)) g->parts.dismiss(g->parts.owner);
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
        if (w.write > g->keeper.written) {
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
        guard_act(g);
    g->parts.repl->terms.epoch = guard_least_epoch(g); /* also while that has to wait */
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
    struct kept *next = &g->keeper.next;
    uint64_t met = g->parts.repl->uplink.met_epoch;
    bool syncs = syncs_first(g), further = met > guard_least_epoch(g) && met > next->refused;
    int64_t now_us = io_now_us(g->parts.io);
    if (likely(!further && syncs == next->synced)) return;
    if (g->keeper.busy || now_us - g->tried_us < RETRY_US) return;
    g->tried_us = now_us;
    if (further) next->refused = met;
    next->synced = syncs;
    keeper_write(&g->keeper);
}

/* What a link brings: it is complete, or all had to be dropped for it. */
void guard_look(struct guard *g) {
    struct uplink *u = &g->parts.repl->uplink;
    BOARD_PUT(g->heartbeat.board.turn_since_us, io_elapsed_us(g->parts.io));
    if (g->asleep) return;
    if (unlikely(g->postponed)) guard_act(g);
    keep_what_changed(g);
    if (g->state == GUARD_LEADING) guard_check_lease(g, false); /* without one no command runs */
    if (u->state == UPLINK_NONE) return;
    if (u->bare) g->whole = g->joined = false;
    if (uplink_caught_up(u) && !(g->joined && g->joined_epoch == u->epoch)) {
        g->joined = g->whole = true;
        g->joined_epoch = u->epoch;
        g->state = GUARD_JOINING; /* and no longer fenced */
        log_notice(g->parts.log, "This replica has all that its primary had, in epoch %llu",
                   (unsigned long long)u->epoch);
    }
}

/* One that refused its own epoch is its primary all the same, until there is another. */
enum guard_state guard_state(const struct guard *g) {
    bool stopped = g->state == GUARD_FENCED && g->epoch && g->group->epoch == g->epoch;
    if (stopped && strcmp(g->group->primary, g->keeper.now.member) == 0) return GUARD_LEADING;
    if (g->state != GUARD_JOINING) return g->state;
    return g->joined && g->joined_epoch >= g->group->epoch ? GUARD_FOLLOWING : GUARD_JOINING;
}

/* --- life --- */

bool guard_leads(const struct guard *g) {
    return guard_state(g) == GUARD_LEADING || !repl_follows(g->parts.repl);
}

uint64_t guard_epoch(const struct guard *g) {
    return guard_leads(g) ? g->epoch : g->parts.repl->uplink.epoch;
}

static bool counts(void *owner, const struct replica *replica) {
    return guard_has_word(owner, replica);
}

static bool never(void *owner) {
    return false;
}

/* The turn that this begins looks at the lease. */
static void on_renewed(void *owner) {}

void guard_register_options(struct guard *g, struct conf *conf) {
    static const struct conf_option options[] = {
        CONF_OPT_BOOL("primary-needs-lease", struct guard, needs_lease, "yes"),
    };
    conf_register(conf, options, CONF_COUNT(options), g, g);
    beacon_register_options(&g->beacon, conf);
}

bool guard_start(struct guard *g, const struct guard_parts *parts) {
    struct buf error = {0};
    g->parts = *parts;
    g->keeper.io = parts->io;
    g->keeper.files = parts->files;
    g->keeper.done = on_kept;
    g->keeper.owner = g;
    g->asleep = true;
    io_timer_init(&g->dismissal, on_dismissal);
    heartbeat_init(&g->heartbeat, parts->io, parts->log);
    g->heartbeat.run_id = parts->run_id;
    g->heartbeat.renewed = on_renewed;
    g->heartbeat.owner = g;
    beacon_init(&g->beacon, &(struct beacon_parts){&g->record, &g->heartbeat, &parts->repl->uplink.parts});
    g->gate = (struct exec_gate){.name = "guard", .owner = g, .active = is_shut, .check = check_shut};
    g->hold = (struct exec_hold){.owner = g, .active = holds_all};
    g->observer = (struct exec_observer){.owner = g, .active = never, .gone = session_gone};
    exec_add_gate(parts->exec, &g->gate);
    exec_add_hold(parts->exec, &g->hold);
    exec_add_observer(parts->exec, &g->observer);
    parts->repl->replicas.counts = counts;
    parts->repl->replicas.counts_owner = g;
    bool ok = keeper_open(&g->keeper, *parts->dir, &error);
    if (ok && g->keeper.now.record.len)
        ok = record_parse(&g->record, buf_slice(&g->keeper.now.record), &error);
    if (!ok)
        log_warning(parts->log, "Fatal error: what was agreed with sentinels, torc.guard, cannot be read: %s",
                    buf_cstr(&error));
    buf_deinit(&error);
    g->group = record_group_of(&g->record, slice_of(g->keeper.now.member));
    g->whole = true;
    parts->repl->terms.leave = guard_ask_to_leave;
    parts->repl->terms.stay = guard_ask_to_stay;
    parts->repl->terms.owner = g;
    if (!ok || g->group == NULL) return ok;
    g->state = GUARD_FENCED;
    guard_be_member(g);
    parts->keyspace->follows = true; /* what is due while the files are loaded is the primary's to remove */
    log_notice(parts->log, "This server is a member of '%s', which sentinels manage: it waits for them",
               g->group->name);
    return true;
}

/* Whether the files have all that this server ever acknowledged. */
static bool has_all(const struct guard *g) {
    const struct kept *k = &g->keeper.now;
    if (k->clean && g->parts.repl->feed.applied == k->clean_offset) return true;
    /* A replica says that it has a write before it is synced. What it had is, once it has led: so its stream
     * has an entry of that epoch. */
    bool led = k->led && k->led == stream_epoch_of(slice_of(g->parts.repl->feed.id));
    return led && k->synced && syncs_first(g);
}

void guard_ready(struct guard *g) {
    g->asleep = false;
    if (g->keeper.next.member[0] == 0) return;
    if (g->state != GUARD_FREE) g->whole = has_all(g);
    g->keeper.next.clean = false; /* from here on they may lack something again */
    keeper_write(&g->keeper);     /* then it takes its role */
}

void guard_keep_role(struct guard *g) {
    g->ends = true;
}

void guard_farewell(struct guard *g) {
    if (g->state == GUARD_FREE || !g->whole) return;
    g->keeper.next.clean = true;
    g->keeper.next.clean_offset = g->parts.repl->feed.applied;
    keeper_write_now(&g->keeper);
}

bool guard_stop(struct guard *g) {
    if (g->parts.io) io_timer_cancel(g->parts.io, &g->dismissal);
    bool silent = beacon_stop(&g->beacon);
    return heartbeat_stop(&g->heartbeat) && silent && !g->keeper.busy;
}

void guard_deinit(struct guard *g) {
    beacon_deinit(&g->beacon);
    keeper_deinit(&g->keeper);
    record_deinit(&g->record);
    mem_free(g->waiters);
}

void guard_follow_dir(struct guard *g) {
    if (g->parts.io) keeper_move(&g->keeper, *g->parts.dir);
}

/* --- INFO --- */

static void write_info(struct buf *out, void *module) {
    const struct guard *g = module;
    if (g->state == GUARD_FREE) return;
    buf_printf(out, "guard_group:%s\r\nguard_state:%s\r\nguard_epoch:%llu\r\nguard_record_version:%llu\r\n",
               g->group ? g->group->name : "", guard_state_name(guard_state(g)),
               (unsigned long long)guard_least_epoch(g), (unsigned long long)g->record.version);
}

void guard_register_info(struct guard *g, struct info_registry *registry) {
    static const struct info_section section = {"replication", "Replication", INFO_DEFAULT,
                                                INFO_RANK_REPLICATION + 1, write_info};
    info_register(registry, &section, g);
}
