/* See once_scenarios.h. */
#include "tests/sim/failover/once_scenarios.h"
#include "server/coordination/guard/guard_int.h"
#include "tests/sim/failover/connections.h"
#include "tests/sim/failover/faults.h"
#include "tests/sim/failover/losses.h"
#include "tests/sim/failover/pipelines.h"
#include "tests/sim/failover/plans.h"

#define AWAIT_US     20000000
#define OUTAGE_US    6000000 /* longer than a request waits by default */
#define ATTEMPTS     8       /* to bring about a situation that needs some luck */
#define FAULTS       10
#define STEP_US      500
#define COUNT(array) (sizeof(array) / sizeof(*(array)))

/* Runs the world until the condition holds, and fails it if that takes long. */
#define AWAIT(w, condition)                                                                                  \
    for (int64_t end_us = sim_now_us((w)->sim) + AWAIT_US; !(w)->failure[0] && !(condition);                 \
         world_run(w, STEP_US))                                                                              \
        if (sim_now_us((w)->sim) > end_us) world_fail(w, "it never happens that %s", #condition)

/* The shard that fails next, and the roles that its servers had before. */
struct victim {
    struct world *w;
    int shard, primary, first, second;
};

static int random_below(struct world *w, int limit) {
    return (int)rng_below(&w->rng, (uint64_t)limit);
}

static struct world_config config_for(uint64_t seed, int shards) {
    return (struct world_config){seed & 2 ? LEASES_ONLY : ACKS_AND_LEASES, shards, shards > 1, shards > 1};
}

static struct world *create_world(uint64_t seed, struct world_config config) {
    struct world *w = world_create(seed, config);
    pipelines_begin(w);
    return w;
}

static void finish(struct world *w, struct world_result *result) {
    world_recover(w);
    world_destroy(w, result->failure);
}

/* Waits until the shard is whole, and often for a step of a move. Returns false if the world has failed. */
static bool choose_victim(struct world *w, struct victim *v) {
    int shard = random_below(w, w->config.shards);
    AWAIT(w, losses_shard_is_whole(w, shard) && world_primary(w, shard) >= 0);
    pipelines_await_service(w);
    if (w->plans && random_below(w, 2)) plans_await(w, random_below(w, 2) ? MOVE_COPY : MOVE_MOVED, true);
    AWAIT(w, world_primary(w, shard) >= 0);
    if (w->failure[0]) return false;
    *v = (struct victim){.w = w, .shard = shard, .primary = world_primary(w, shard)};
    v->first = world_next_in_shard(v->primary);
    if (random_below(w, 2)) v->first = world_next_in_shard(v->first);
    v->second = 3 * (shard * SHARD_SERVERS + 1) - v->primary - v->first;
    return true;
}

static unsigned host_of(const struct victim *v, int server) {
    return v->w->servers[server].host;
}

static void isolate(const struct victim *v, int server) {
    for (unsigned host = 1; host <= v->w->host_count; host++)
        world_cut_both(v->w, host, host_of(v, server));
}

static void reconnect(const struct victim *v, int server) {
    for (unsigned host = 1; host <= v->w->host_count; host++) {
        world_restore_link(v->w, host, host_of(v, server));
        world_restore_link(v->w, host_of(v, server), host);
    }
}

static bool is_replaced(const struct victim *v) {
    int primary = world_primary(v->w, v->shard);
    return primary >= 0 && primary != v->primary;
}

/* Pipelines begin, and at some point in them the primary's replies stop reaching the proxy. */
static void hold_replies(const struct victim *v) {
    pipelines_send(v->w, random_below(v->w, 2) ? 0 : random_below(v->w, 8000));
    world_cut(v->w, host_of(v, v->primary), HOST_PROXY);
    pipelines_send(v->w, 3000 + random_below(v->w, 20000));
}

/* The held replies of a killed server never arrive. A machine without power tells the proxy nothing. */
static void crash(const struct victim *v, int server, enum machine_end how) {
    if (how == END_KILLED) connections_break(v->w, server, BREAK_RESET);
    world_stop_server(v->w, server, how);
}

/* Runs each failure once, in an order that depends on the seed. */
static void run_failures(struct world *w, void (*const *failures)(const struct victim *), unsigned count) {
    struct victim v;
    unsigned start = (unsigned)random_below(w, (int)count);
    for (unsigned i = 0; i < count && choose_victim(w, &v); i++) {
        failures[(start + i) % count](&v);
        world_heal(w);
    }
    pipelines_await_service(w);
}

/* --- a living primary --- */

static void reset_connections(const struct victim *v) {
    hold_replies(v);
    connections_break(v->w, v->primary, BREAK_RESET);
}

static void close_connections(const struct victim *v) {
    pipelines_send(v->w, random_below(v->w, 8000));
    connections_break(v->w, v->primary, BREAK_CLOSE);
}

/* The inquiry and the repeats overtake the first attempts, which only the fence stops. */
static void reset_before_requests_arrive(const struct victim *v) {
    sim_link_delay(v->w->sim, HOST_PROXY, host_of(v, v->primary), 300000);
    pipelines_send(v->w, 3000 + random_below(v->w, 20000));
    connections_break(v->w, v->primary, BREAK_RESET);
    world_restore_link(v->w, HOST_PROXY, host_of(v, v->primary));
    world_run(v->w, 400000);
}

/* Inquiries and repeats are lost too. */
static void reset_connections_repeatedly(const struct victim *v) {
    sim_link_delay(v->w->sim, host_of(v, v->primary), HOST_PROXY, 2000);
    for (int i = 0; i < 6; i++) {
        pipelines_send(v->w, random_below(v->w, 60000));
        connections_break(v->w, v->primary, BREAK_RESET);
    }
}

static void cut_link_for_a_while(const struct victim *v) {
    hold_replies(v);
    world_cut_both(v->w, host_of(v, v->primary), HOST_PROXY);
    world_run(v->w, random_below(v->w, 1500000));
}

static void hand_over(const struct victim *v) {
    hold_replies(v);
    sim_sentinel_planned_failover(v->w->sentinels[0].process, world_group_name(v->shard));
    AWAIT(v->w, is_replaced(v));
    if (random_below(v->w, 2)) connections_break(v->w, v->primary, BREAK_RESET);
}

void scenario_lost_connections(uint64_t seed, int shards, struct world_result *result) {
    static void (*const failures[])(const struct victim *) = {
        reset_connections,    close_connections, reset_before_requests_arrive, reset_connections_repeatedly,
        cut_link_for_a_while, hand_over};
    struct world *w = create_world(seed, config_for(seed, shards));
    w->no_crashes = w->no_errors = true;
    run_failures(w, failures, COUNT(failures));
    finish(w, result);
}

/* The proxy cannot tell a silent connection from a pop that waits, so there TCP has to give up. */
static void silence_connections(const struct victim *v) {
    pipelines_send(v->w, random_below(v->w, 8000));
    connections_break(v->w, v->primary, BREAK_BLACK_HOLE);
    world_run(v->w, 2 * OUTAGE_US);
    connections_break(v->w, v->primary, BREAK_RESET);
}

void scenario_silent_connections(uint64_t seed, int shards, struct world_result *result) {
    static void (*const failures[])(const struct victim *) = {silence_connections};
    struct world *w = create_world(seed, config_for(seed, shards));
    w->no_crashes = w->no_errors = true;
    run_failures(w, failures, COUNT(failures));
    finish(w, result);
}

/* --- a primary that fails --- */

/* Its last requests reach no replica, so the successor has only some of the unanswered writes. */
static void hold_replies_and_stream(const struct victim *v) {
    hold_replies(v);
    world_cut(v->w, host_of(v, v->primary), host_of(v, v->first));
    world_run(v->w, random_below(v->w, 2000));
    world_cut(v->w, host_of(v, v->primary), host_of(v, v->second));
    world_run(v->w, random_below(v->w, 5000));
}

static void crash_primary(const struct victim *v) {
    hold_replies_and_stream(v);
    crash(v, v->primary, random_below(v->w, 2) ? END_KILLED : END_POWER);
    AWAIT(v->w, is_replaced(v));
}

/* When it resumes, it still has requests in its sockets. */
static void pause_primary(const struct victim *v) {
    hold_replies(v);
    world_pause_server(v->w, v->primary, true);
    AWAIT(v->w, is_replaced(v));
    world_run(v->w, random_below(v->w, 300000));
    world_pause_server(v->w, v->primary, false);
}

/* The proxy still reaches it, and with acks gets UNCONFIRMED. */
static void cut_primary_from_deployment(const struct victim *v) {
    pipelines_send(v->w, random_below(v->w, 8000));
    for (unsigned host = 1; host <= v->w->host_count; host++)
        if (host != HOST_PROXY) world_cut_both(v->w, host, host_of(v, v->primary));
    AWAIT(v->w, is_replaced(v));
}

static void restart(const struct victim *v, int server, enum machine_end how) {
    world_stop_server(v->w, server, how);
    world_start_server(v->w, server);
}

/* After a rewrite, the receipts are in the base file. */
static void restart_shard(const struct victim *v) {
    const int servers[] = {v->primary, v->first, v->second};
    hold_replies(v);
    for (int i = 0; i < SITE_SIZE; i++)
        v->w->servers[servers[i]].server->aof.rewrite_wanted = random_below(v->w, 2);
    world_run(v->w, 300000);
    for (int i = 0; i < SITE_SIZE; i++)
        crash(v, servers[i], END_KILLED);
}

/* Both replicas, so that the successor is one of them. */
static void renew_replicas_and_crash(const struct victim *v, enum machine_end how) {
    hold_replies(v);
    for (int replica = world_next_in_shard(v->primary); replica != v->primary;
         replica = world_next_in_shard(replica)) {
        restart(v, replica, how);
        AWAIT(v->w, losses_shard_is_whole(v->w, v->shard));
    }
    crash(v, v->primary, END_KILLED);
    AWAIT(v->w, is_replaced(v));
}

static void crash_after_full_syncs(const struct victim *v) {
    renew_replicas_and_crash(v, END_WIPED);
}

static void crash_after_restarts(const struct victim *v) {
    renew_replicas_and_crash(v, END_CLEAN);
}

void scenario_lost_primaries(uint64_t seed, int shards, struct world_result *result) {
    static void (*const failures[])(const struct victim *) = {
        crash_primary, pause_primary,          cut_primary_from_deployment,
        restart_shard, crash_after_full_syncs, crash_after_restarts};
    struct world *w = create_world(seed, config_for(seed, shards));
    w->no_errors = true;
    run_failures(w, failures, COUNT(failures));
    finish(w, result);
}

/* --- a shard that stays down --- */

static void stop_shard_for_long(const struct victim *v) {
    hold_replies_and_stream(v);
    for (int i = v->shard * SHARD_SERVERS; world_shard_of(i) == v->shard; i++)
        crash(v, i, END_KILLED);
    world_run(v->w, OUTAGE_US);
}

/* With appendfsync everysec it loses writes, whose other halves are on other shards. */
static void cut_power_of_shard(const struct victim *v) {
    world_run(v->w, 2000000); /* until the files have the horizon */
    hold_replies(v);
    connections_break(v->w, v->primary, BREAK_RESET);
    for (int i = v->shard * SHARD_SERVERS; world_shard_of(i) == v->shard; i++)
        crash(v, i, END_POWER);
}

void scenario_long_outages(uint64_t seed, int shards, struct world_result *result) {
    static void (*const failures[])(const struct victim *) = {stop_shard_for_long, cut_power_of_shard};
    sim_proxy_waits = seed & 4;
    struct world *w = create_world(seed, config_for(seed, shards));
    w->no_errors = sim_proxy_waits;
    run_failures(w, failures, COUNT(failures));
    finish(w, result);
    sim_proxy_waits = false;
}

/* --- two failures in a row --- */

/* Only the second replica gets the primary's last writes, and it misses the election. */
static void promote_replica_without_writes(const struct victim *v) {
    struct world *w = v->w;
    world_cut(w, host_of(v, v->primary), host_of(v, v->first));
    hold_replies(v);
    isolate(v, v->second);
    crash(v, v->primary, END_KILLED);
    world_cut_both(w, HOST_PROXY, host_of(v, v->first));
    AWAIT(w, world_primary(w, v->shard) == v->first);
}

/* It fails before the repeats reach it, or before their replies reach the proxy. */
static void crash_during_repeats(const struct victim *v) {
    struct world *w = v->w;
    uint64_t resent = sim_proxy_resent_writes(w->proxy);
    world_restore_link(w, HOST_PROXY, host_of(v, v->first));
    world_restore_link(w, host_of(v, v->first), HOST_PROXY);
    sim_link_delay(w->sim, HOST_PROXY, host_of(v, v->first), 5000);
    AWAIT(w, sim_proxy_resent_writes(w->proxy) > resent);
    world_run(w, random_below(w, 4000));
    world_cut(w, host_of(v, v->first), HOST_PROXY);
    world_run(w, random_below(w, 20000));
    crash(v, v->first, END_KILLED);
}

/* The second successor would miss the end of a move, and keep the keys that its shard has given away. */
static void pause_moves(struct world *w) {
    if (w->plans == NULL) return;
    plans_end(w);
    world_run(w, 50000); /* for a plan that is on its way to a sentinel */
    AWAIT(w, !move_plan_is_active(&sim_sentinel_record(w->sentinels[0].process)->plan));
}

/* Returns whether the second successor has pushes that the first one lacked, and that are still unanswered
 * after the proxy has begun to repeat them. Their slots may move away before the proxy reaches it. */
static bool return_first_attempts(const struct victim *v, int64_t delay_us) {
    struct world *w = v->w;
    pause_moves(w);
    promote_replica_without_writes(v);
    unsigned common = pipelines_unanswered_pushes(w, v->first);
    if (w->failure[0] || pipelines_unanswered_pushes(w, v->second) <= common) return false;
    crash_during_repeats(v);
    bool has_attempts = pipelines_unanswered_pushes(w, v->second) > common;
    world_run(w, delay_us);
    reconnect(v, v->second);
    world_cut_both(w, HOST_PROXY, host_of(v, v->second));
    AWAIT(w, world_primary(w, v->shard) == v->second);
    if (w->plans) plans_begin(w);
    if (w->plans && random_below(w, 2)) plans_await(w, MOVE_DROP, true);
    reconnect(v, v->second);
    pipelines_await_service(w);
    return has_attempts;
}

/* An old server appends to the files of the new release, or to the full sync of a new primary. */
static void set_release(const struct victim *v, int server, bool is_old) {
    if (v->w->is_old[server] == is_old) return;
    v->w->is_old[server] = is_old;
    restart(v, server, is_old && random_below(v->w, 2) ? END_WIPED : END_CLEAN);
    AWAIT(v->w, losses_shard_is_whole(v->w, v->shard));
}

enum second_successor { COMES_SOON, COMES_LATE, IS_OLD };

static void run_two_failures(uint64_t seed, int shards, enum second_successor kind,
                             struct world_result *result) {
    sim_proxy_waits = kind != COMES_LATE; /* a move may take some seconds */
    struct world *w = create_world(seed, (struct world_config){LEASES_ONLY, shards, shards > 1, shards > 1});
    struct victim v;
    bool has_happened = false;
    for (int i = 0; i < ATTEMPTS && !has_happened && choose_victim(w, &v); i++) {
        w->no_errors = kind == COMES_SOON;
        set_release(&v, v.first, false);
        set_release(&v, v.second, kind == IS_OLD);
        has_happened = return_first_attempts(&v, kind == COMES_LATE ? OUTAGE_US : 0);
        w->is_old[v.second] = false;
        if (kind == IS_OLD) restart(&v, v.second, END_CLEAN);
        world_heal(w);
    }
    if (!has_happened) world_fail(w, "no successor has the first attempt of a repeated write");
    finish(w, result);
    sim_proxy_waits = false;
}

void scenario_lost_successor(uint64_t seed, int shards, struct world_result *result) {
    run_two_failures(seed, shards, COMES_SOON, result);
}

void scenario_late_second_successor(uint64_t seed, int shards, struct world_result *result) {
    run_two_failures(seed, shards, COMES_LATE, result);
}

void scenario_old_second_successor(uint64_t seed, int shards, struct world_result *result) {
    run_two_failures(seed, shards, IS_OLD, result);
}

/* --- mixed releases --- */

static void set_replicas_release(const struct victim *v, bool is_old) {
    set_release(v, v->first, is_old);
    set_release(v, v->second, is_old);
}

/* Leaves the shard with servers of this release only. */
static void upgrade_shard(const struct victim *v) {
    world_heal(v->w);
    AWAIT(v->w, losses_shard_is_whole(v->w, v->shard));
    for (int i = v->shard * SHARD_SERVERS; world_shard_of(i) == v->shard; i++)
        set_release(v, i, false);
}

static void crash_with_old_replicas(const struct victim *v) {
    set_replicas_release(v, true);
    crash_primary(v);
    upgrade_shard(v);
}

/* The replicas have the writes in their files, but not their receipts. */
static void crash_after_upgrades(const struct victim *v) {
    set_replicas_release(v, true);
    v->w->servers[v->first].server->aof.rewrite_wanted = random_below(v->w, 2);
    hold_replies(v);
    set_replicas_release(v, false);
    crash(v, v->primary, END_KILLED);
    AWAIT(v->w, is_replaced(v));
}

/* The server that the proxy finally asks has had a full sync from an old primary. */
static void crash_and_sync_from_old_primary(const struct victim *v) {
    struct world *w = v->w;
    set_replicas_release(v, true);
    hold_replies(v);
    for (int i = v->shard * SHARD_SERVERS; world_shard_of(i) == v->shard; i++)
        world_cut_both(w, HOST_PROXY, host_of(v, i));
    crash(v, v->primary, END_KILLED);
    AWAIT(w, is_replaced(v));
    int old_primary = world_primary(w, v->shard);
    world_start_server(w, v->primary);
    for (int i = world_next_in_shard(old_primary); i != old_primary && !w->failure[0];
         i = world_next_in_shard(i)) {
        AWAIT(w, losses_shard_is_whole(w, v->shard));
        w->is_old[i] = false;
        restart(v, i, END_WIPED);
    }
    AWAIT(w, losses_shard_is_whole(w, v->shard));
    if (w->failure[0] == 0) set_release(v, old_primary, false);
}

static void crash_old_primary(const struct victim *v) {
    struct victim next = *v;
    set_replicas_release(v, true);
    hand_over(v);
    world_heal(v->w);
    AWAIT(v->w, losses_shard_is_whole(v->w, v->shard));
    next.primary = world_primary(v->w, v->shard);
    if (v->w->failure[0]) return;
    next.first = world_next_in_shard(next.primary);
    next.second = world_next_in_shard(next.first);
    set_replicas_release(&next, false);
    crash_primary(&next);
    v->w->is_old[next.primary] = false;
}

void scenario_mixed_releases(uint64_t seed, int shards, struct world_result *result) {
    static void (*const failures[])(const struct victim *) = {
        crash_with_old_replicas, crash_after_upgrades, crash_and_sync_from_old_primary, crash_old_primary};
    struct world *w = create_world(seed, config_for(seed, shards));
    run_failures(w, failures, COUNT(failures));
    if (pipelines_unknown_outcomes(w) == 0) world_fail(w, "the old release has no effect");
    finish(w, result);
}

/* --- random faults --- */

void scenario_any_faults(uint64_t seed, int shards, struct world_result *result) {
    struct world *w = create_world(seed, config_for(seed, shards));
    faults_inject(w, FAULTS);
    finish(w, result);
}

void scenario_upgrade_and_rollback(uint64_t seed, int shards, struct world_result *result) {
    struct world *w = world_create_old(seed, config_for(seed, shards));
    pipelines_begin(w);
    for (int i = 0; i < 2 * w->server_count && w->failure[0] == 0; i++) {
        int server = i % w->server_count;
        w->is_old[server] = i >= w->server_count;
        pipelines_send(w, random_below(w, 5000));
        if (w->acks || losses_allow_crash(w, world_shard_of(server))) world_stop_server(w, server, END_CLEAN);
        world_start_server(w, server);
        faults_inject(w, FAULTS / w->server_count);
    }
    finish(w, result);
}
