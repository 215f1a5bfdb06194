/* See faults.h. Each fault gets a random server, which it may use as its victim or to pick a shard. */
#include "tests/sim/failover/faults.h"
#include "tests/sim/failover/connections.h"
#include "tests/sim/failover/losses.h"
#include "tests/sim/failover/neighbor.h"
#include "tests/sim/failover/operator.h"
#include "tests/sim/failover/pipelines.h"
#include "tests/sim/failover/plans.h"
#include "tests/sim/failover/standby.h"
#include "tests/sim/failover/transfers.h"

#define SYNC_MAX_US 1000000

static int random_below(struct world *w, int limit) {
    return (int)rng_below(&w->rng, (uint64_t)limit);
}

static unsigned random_host(struct world *w) {
    return 1 + (unsigned)rng_below(&w->rng, w->host_count);
}

static struct sentinel_host *random_sentinel(struct world *w) {
    return &w->sentinels[random_below(w, w->sentinel_count)];
}

/* --- processes --- */

/* A crash may destroy a copy of a write, so a shard that has already lost one gets a clean shutdown. Without
 * acks its servers keep running, because only an operator lets a stopped replica replace lost files. */
static void crash_server(struct world *w, int server, enum machine_end how) {
    bool may_crash = losses_allow_crash(w, world_shard_of(server));
    if (may_crash || w->acks) world_stop_server(w, server, may_crash ? how : END_CLEAN);
}

static void stop_or_start(struct world *w, int server, enum machine_end how) {
    if (w->servers[server].server)
        crash_server(w, server, how);
    else
        world_start_server(w, server);
}

static void kill_server(struct world *w, int server) {
    stop_or_start(w, server, END_KILLED);
}

static void cut_power(struct world *w, int server) {
    stop_or_start(w, server, END_POWER);
}

static void pause_server(struct world *w, int server) {
    world_pause_server(w, server, !w->servers[server].paused);
}

/* A sentinel without a record knows only its configured servers, so those lines must follow a move. */
static void reconfigure_empty_sentinels(struct world *w) {
    for (struct sentinel_host *s = w->sentinels; s < w->sentinels + SENTINELS; s++) {
        if (s->process == NULL || sim_sentinel_record(s->process)->version) continue;
        world_stop_sentinel(w, s);
        world_start_sentinel(w, s);
    }
}

/* An empty server at an unrecorded address is a new one, which only an operator can add. */
static bool may_move_server(const struct world *w, int server) {
    int other = world_next_in_shard(server);
    return !w->losses.wiped[server] && (w->servers[other].server || !w->losses.wiped[other]);
}

/* The server restarts on a new port, or swaps its address with a stopped server of its shard. */
static void move_server(struct world *w, int server) {
    struct machine *m = &w->servers[server], *other = &w->servers[world_next_in_shard(server)];
    unsigned host = m->host;
    int port = m->port;
    neighbor_leave_port(w, port);
    crash_server(w, server, END_KILLED);
    if (m->server) return; /* it was spared */
    if (other->server) {
        m->port += SERVERS_MAX + 1;
    } else {
        m->host = other->host, m->port = other->port;
        other->host = host, other->port = port;
    }
    world_log(w, "server %d moves to port %d", port, m->port);
    world_start_server(w, server);
    if (server % SHARD_SERVERS == 0 || other->port == port) reconfigure_empty_sentinels(w);
}

static void stop_sentinel(struct world *w, int server) {
    struct sentinel_host *s = random_sentinel(w);
    if (s->process)
        world_stop_sentinel(w, s);
    else
        world_start_sentinel(w, s);
}

static void pause_proxy(struct world *w, int server) {
    world_pause_proxy(w, !w->proxy_paused);
}

/* --- restarts of many processes --- */

/* Processes have numbers here: first the servers, then the sentinels, then the proxy. */
static void stop_process(struct world *w, int process, enum machine_end how) {
    if (process < w->server_count)
        crash_server(w, process, how);
    else if (process < w->server_count + SENTINELS)
        world_stop_sentinel(w, &w->sentinels[process - w->server_count]);
    else
        world_stop_proxy(w);
}

static void start_process(struct world *w, int process) {
    if (process < w->server_count)
        world_start_server(w, process);
    else if (process < w->server_count + SENTINELS)
        world_start_sentinel(w, &w->sentinels[process - w->server_count]);
    else
        world_start_proxy(w);
}

static void shuffle(struct world *w, int *order, int first, int count) {
    for (int i = 0; i < count; i++) {
        int other = random_below(w, i + 1);
        order[i] = first + i;
        int swapped = order[other];
        order[other] = order[i];
        order[i] = swapped;
    }
}

/* They end at once or in quick succession, and start in another order. */
static void restart_processes(struct world *w, int first, int count) {
    static const enum machine_end ends[] = {END_CLEAN, END_KILLED, END_POWER, END_POWER};
    int order[SERVERS_MAX + SENTINELS + 1], stop_gap_us = random_below(w, 2) * 300000;
    enum machine_end how = ends[random_below(w, 4)];
    shuffle(w, order, first, count);
    for (int i = 0; i < count; i++) {
        stop_process(w, order[i], how);
        world_run(w, random_below(w, stop_gap_us + 1));
    }
    shuffle(w, order, first, count);
    for (int i = 0; i < count; i++) {
        world_run(w, random_below(w, 3000000 / count));
        start_process(w, order[i]);
    }
}

static void restart_shard(struct world *w, int server) {
    restart_processes(w, server - server % SHARD_SERVERS, SHARD_SERVERS);
}

/* The proxy has no map file here, so it would take the record of a neighbor at a configured address. */
static void restart_everything(struct world *w, int server) {
    for (int i = 0; i < SENTINELS; i++)
        neighbor_leave_port(w, w->sentinels[i].port);
    restart_processes(w, 0, w->server_count + SENTINELS + 1);
}

/* --- disks --- */

static bool may_wipe_server(const struct world *w, int server) {
    return w->servers[server].server && neighbor_is_apart(w) && losses_allow_server_wipe(w, server);
}

static void wipe_server(struct world *w, int server) {
    world_stop_server(w, server, END_WIPED);
}

/* It is back before the sentinels have replaced it. */
static void wipe_and_restart_server(struct world *w, int server) {
    world_stop_server(w, server, END_WIPED);
    world_start_server(w, server);
}

static bool may_wipe_sentinel(const struct world *w, int server) {
    return neighbor_is_apart(w) && losses_allow_sentinel_wipes(w, 1);
}

static void wipe_sentinel(struct world *w, int server) {
    struct sentinel_host *s = random_sentinel(w);
    world_wipe_sentinel(w, s);
    world_start_sentinel(w, s);
}

/* The first sentinel keeps its address, because the proxy's configuration must lead to one. */
static void replace_sentinel(struct world *w, int server) {
    struct sentinel_host *s = &w->sentinels[1 + random_below(w, SENTINELS - 1)];
    world_wipe_sentinel(w, s);
    s->port += SENTINELS;
    if (random_below(w, 2)) world_start_sentinel(w, s);
}

static bool may_wipe_machine(const struct world *w, int server) {
    return may_wipe_server(w, server) && !losses_are_open(w);
}

/* A server and a sentinel often share a machine. losses.h says why the network has to work. */
static void wipe_machine(struct world *w, int server) {
    struct sentinel_host *s = random_sentinel(w);
    world_heal(w);
    world_pause_server(w, server, false);
    world_stop_server(w, server, END_WIPED);
    world_wipe_sentinel(w, s);
    world_heal(w);
    for (int i = 0; i < 100 && !sim_sentinel_is_voter(s->process); i++)
        world_run(w, 50000);
}

static bool may_wipe_register(const struct world *w, int server) {
    return neighbor_is_apart(w) && losses_allow_sentinel_wipes(w, SENTINELS);
}

/* Two sentinels or all of them lose their folders, so the record has to be rebuilt from the servers. */
static void wipe_register(struct world *w, int server) {
    int spared = random_below(w, 2) ? random_below(w, SENTINELS) : -1;
    for (int i = 0; i < SENTINELS; i++)
        if (i != spared) world_wipe_sentinel(w, &w->sentinels[i]);
    for (int i = 0; i < SENTINELS; i++)
        world_start_sentinel(w, &w->sentinels[i]);
    world_run(w, random_below(w, 3000000)); /* so that the next faults often hit the rebuild */
}

static void slow_server_disk(struct world *w, int server) {
    world_slow_server_disk(w, server, 1 + random_below(w, SYNC_MAX_US));
}

static void slow_sentinel_disks(struct world *w, int server) {
    int delay_us = 1 + random_below(w, SYNC_MAX_US), chosen = 1 + random_below(w, (1 << SENTINELS) - 1);
    for (int i = 0; i < SENTINELS; i++)
        if (chosen >> i & 1) world_slow_sentinel_disk(w, &w->sentinels[i], delay_us);
}

/* --- a second deployment --- */

static bool may_reuse_address(const struct world *w, int server) {
    return !losses_are_open(w);
}

static void reuse_server_address(struct world *w, int server) {
    neighbor_create(w);
    crash_server(w, server, END_KILLED);
    neighbor_take_server_address(w, server);
}

static void reuse_sentinel_address(struct world *w, int server) {
    struct sentinel_host *s = random_sentinel(w);
    neighbor_create(w);
    world_stop_sentinel(w, s);
    neighbor_take_sentinel_address(w, s);
}

/* --- the network --- */

/* Splits the hosts into two sides. Sometimes packets still pass in one direction. */
static void partition(struct world *w, int server) {
    uint64_t side = rng_next(&w->rng);
    bool one_way = random_below(w, 4) == 0;
    for (unsigned from = 1; from <= w->host_count; from++) {
        for (unsigned to = 1; to <= w->host_count; to++) {
            if (!(side >> from & 1) || (side >> to & 1)) continue;
            world_cut(w, from, to);
            if (!one_way) world_cut(w, to, from);
        }
    }
}

static void break_links_of(struct world *w, unsigned host) {
    unsigned peer = random_host(w);
    switch (random_below(w, 4)) {
    case 0:
        world_cut(w, host, peer);
        if (random_below(w, 2)) world_cut(w, peer, host);
        break;
    case 1: world_cut(w, peer, host); break;
    case 2:
        if (host == peer) break;
        world_log(w, "the link from host %u to host %u is slow", host, peer);
        sim_link_delay(w->sim, host, peer, (uint32_t)random_below(w, 300000));
        break;
    default: /* Only clients still reach it, and they believe its replies. */
        for (peer = 1; peer <= w->host_count; peer++)
            if (peer != HOST_CLIENTS) world_cut_both(w, host, peer);
    }
}

static void break_server_links(struct world *w, int server) {
    break_links_of(w, w->servers[server].host);
}

static void break_any_links(struct world *w, int server) {
    break_links_of(w, random_host(w));
}

/* The primary keeps its lease through its replicas, but the shard gets no new records. */
static void cut_shard_from_sentinels(struct world *w, int server) {
    world_cut_shard_from_sentinels(w, world_shard_of(server));
}

static void heal(struct world *w, int server) {
    world_heal(w);
}

/* --- the operator --- */

static void planned_failover(struct world *w, int server) {
    struct sim_sentinel *s = w->sentinels[0].process;
    if (s) sim_sentinel_planned_failover(s, world_group_name(world_shard_of(server)));
}

static bool migrates(const struct world *w, int server) {
    return w->config.migrations;
}

static void cancel_plan(struct world *w, int server) {
    plans_cancel(w);
}

/* Only the link that carries the copy fails. */
static void cut_primaries(struct world *w, int server) {
    for (int shard = 0; shard < w->config.shards; shard++) {
        int primary = world_primary(w, shard);
        if (primary >= 0) world_cut_both(w, w->servers[server].host, w->servers[primary].host);
    }
}

static void cut_from_replicas(struct world *w, int server) {
    for (int other = world_next_in_shard(server); other != server; other = world_next_in_shard(other))
        world_cut_both(w, w->servers[server].host, w->servers[other].host);
}

static void kill_and_restart_server(struct world *w, int server) {
    crash_server(w, server, random_below(w, 2) ? END_KILLED : END_POWER);
    world_start_server(w, server);
}

static bool reassigns(const struct world *w, int server) {
    return !w->config.migrations;
}

static int random_movable_range(struct world *w) {
    return w->config.shards - 1 + random_below(w, SPARE_RANGES + 1);
}

static void move_slots(struct world *w, int server) {
    operator_move_range(w, random_movable_range(w), world_shard_of(server));
}

/* The former owner keeps its lease, and does not learn of the move until its links are restored. */
static void move_slots_from_isolated_shard(struct world *w, int server) {
    int range = random_movable_range(w), owner = operator_latest_owner(w, range);
    world_cut_shard_from_sentinels(w, owner);
    operator_move_range(w, range, (owner + 1) % w->config.shards);
}

static void empty_last_shard(struct world *w, int server) {
    operator_empty_last_shard(w, random_below(w, w->config.shards - 1));
}

/* --- transactions across shards --- */

static bool has_transfers(const struct world *w, int server) {
    return w->transfers != NULL;
}

static void restart_proxy(struct world *w, int server) {
    for (int i = 0; i < SENTINELS; i++)
        neighbor_leave_port(w, w->sentinels[i].port); /* as in restart_everything */
    world_stop_proxy(w);
    world_start_proxy(w);
}

/* Transactions then overlap, and locks grow old enough for inquiries. */
static void slow_links_to_other_shards(struct world *w, int server) {
    uint32_t delay_us = (uint32_t)random_below(w, random_below(w, 2) ? 10000 : 200000);
    world_log(w, "server %d needs %u ms to reach other shards", w->servers[server].port, delay_us / 1000);
    for (int i = 0; i < w->server_count; i++)
        if (world_shard_of(i) != world_shard_of(server))
            sim_link_delay(w->sim, w->servers[server].host, w->servers[i].host, delay_us);
}

/* The new base file must have the locks and commit records of that moment. */
static void rewrite_append_only_files(struct world *w, int server) {
    world_log(w, "all servers rewrite their append-only files");
    for (const struct machine *m = w->servers; m < w->servers + w->server_count; m++)
        if (m->server) m->server->aof.rewrite_wanted = true;
}

/* What it journals in its last moments reaches no replica. */
static void lose_last_writes(struct world *w, int server) {
    cut_from_replicas(w, server);
    world_run(w, random_below(w, 50000));
    crash_server(w, server, END_KILLED);
    world_run(w, 1000000); /* so that a replica takes over before it returns */
    if (random_below(w, 2)) world_heal(w);
}

/* --- replies that do not reach the proxy --- */

static bool has_pipelines(const struct world *w, int server) {
    return w->pipelines != NULL;
}

static void break_proxy_connections(struct world *w, int server) {
    connections_break(w, server, (enum breakage)random_below(w, BREAKAGES));
}

static void lose_last_replies(struct world *w, int server) {
    world_cut(w, w->servers[server].host, HOST_PROXY);
    lose_last_writes(w, server);
}

static void restart_without_replying(struct world *w, int server) {
    world_cut(w, w->servers[server].host, HOST_PROXY);
    world_run(w, random_below(w, 50000));
    connections_break(w, server, BREAK_RESET);
    kill_and_restart_server(w, server);
    world_restore_link(w, w->servers[server].host, HOST_PROXY);
}

/* --- choosing one --- */

static bool has_standby(const struct world *w, int server) {
    return world_sites > 1;
}

static const struct fault {
    void (*inject)(struct world *w, int server);
    int weight;
    int min_shards;
    bool (*is_allowed)(const struct world *w, int server); /* NULL: always */
} faults[] = {
    {kill_server, 6, 1, NULL},
    {cut_power, 3, 1, NULL},
    {pause_server, 3, 1, NULL},
    {move_server, 3, 1, may_move_server},
    {stop_sentinel, 2, 1, NULL},
    {pause_proxy, 3, 1, NULL},
    {restart_shard, 1, 1, NULL},
    {restart_everything, 1, 1, NULL},
    {wipe_server, 2, 1, may_wipe_server},
    {wipe_and_restart_server, 3, 1, may_wipe_server},
    {wipe_sentinel, 1, 1, may_wipe_sentinel},
    {replace_sentinel, 1, 1, may_wipe_sentinel},
    {wipe_machine, 2, 1, may_wipe_machine},
    {wipe_register, 2, 1, may_wipe_register},
    {slow_server_disk, 2, 1, NULL},
    {slow_sentinel_disks, 2, 1, NULL},
    {reuse_server_address, 2, 1, may_reuse_address},
    {reuse_sentinel_address, 1, 1, may_reuse_address},
    {partition, 6, 1, NULL},
    {break_server_links, 3, 1, NULL},
    {break_any_links, 3, 1, NULL},
    {cut_shard_from_sentinels, 2, 2, NULL},
    {heal, 9, 1, NULL},
    {planned_failover, 3, 1, NULL},
    {move_slots, 12, 2, reassigns},
    {move_slots_from_isolated_shard, 4, 2, reassigns},
    {empty_last_shard, 6, 2, reassigns},
    {cancel_plan, 3, 2, migrates},
    {cut_primaries, 3, 2, migrates},
    {cut_from_replicas, 3, 2, migrates},
    {kill_and_restart_server, 12, 2, migrates},
    {restart_proxy, 4, 2, has_transfers},
    {slow_links_to_other_shards, 8, 2, has_transfers},
    {rewrite_append_only_files, 4, 2, has_transfers},
    {lose_last_writes, 24, 2, has_transfers},
    {break_proxy_connections, 12, 1, has_pipelines},
    {lose_last_replies, 12, 1, has_pipelines},
    {restart_without_replying, 8, 1, has_pipelines},
    {rewrite_append_only_files, 4, 1, has_pipelines},
    {heal, 12, 1, has_pipelines},
    {standby_switch, 14, 1, has_standby},
    {standby_cut_sites, 3, 1, has_standby},
    {standby_lose, 3, 1, has_standby},
    {standby_take_over, 6, 1, has_standby},
    {standby_wipe_sentinels, 2, 1, has_standby},
};

static const struct fault *choose_fault(struct world *w, int server) {
    const struct fault *chosen = NULL;
    int total = 0;
    for (size_t i = 0; i < sizeof(faults) / sizeof(*faults); i++) {
        if (w->config.shards < faults[i].min_shards) continue;
        if (faults[i].is_allowed && !faults[i].is_allowed(w, server)) continue;
        /* The other conditions reckon with one site (losses.h). */
        if (world_sites > 1 && faults[i].is_allowed && faults[i].is_allowed != has_standby) continue;
        total += faults[i].weight;
        if (random_below(w, total) < faults[i].weight) chosen = &faults[i];
    }
    return chosen;
}

/* Primaries are chosen more often than replicas. */
static int choose_server(struct world *w) {
    int server = random_below(w, w->server_count), primary = world_primary(w, world_shard_of(server));
    return primary >= 0 && random_below(w, 2) ? primary : server;
}

static void heal_and_resume(struct world *w) {
    world_heal(w);
    for (int i = 0; i < w->server_count; i++)
        world_pause_server(w, i, false);
}

/* The steps of a move take milliseconds, so a fault at a random time would seldom meet one. This waits for a
 * step, and returns a primary that takes part in it. If no move gets that far, the faults so far are in the
 * way. */
static int choose_moving_server(struct world *w) {
    static const enum move_state states[] = {MOVE_COPY, MOVE_COPY, MOVE_MOVED, MOVE_MOVED, MOVE_DROP};
    enum move_state state = states[random_below(w, 5)];
    int shard = plans_await(w, state, random_below(w, 2));
    if (shard < 0) {
        heal_and_resume(w);
        shard = plans_await(w, state, random_below(w, 2));
    }
    world_run(w, random_below(w, state == MOVE_COPY && random_below(w, 2) ? 100000 : 5000));
    return shard >= 0 && world_primary(w, shard) >= 0 ? world_primary(w, shard) : choose_server(w);
}

/* The same for the steps of a transaction. */
static int choose_committing_server(struct world *w) {
    static const enum batch_stage stages[] = {BATCH_PREPARING, BATCH_SECURING, BATCH_COMMITTING};
    enum batch_stage stage = stages[random_below(w, 3)];
    int coordinator;
    if (random_below(w, 2)) heal_and_resume(w); /* a shard with a stopped replica cannot fail over */
    world_run(w, 100000 + random_below(w, 200000));
    const struct batch *b = transfers_await(w, stage, &coordinator);
    if (b == NULL) {
        heal_and_resume(w);
        b = transfers_await(w, stage, &coordinator);
    }
    if (b == NULL) return choose_server(w);
    int server = coordinator;
    const char *participant = b->shards[random_below(w, (int)b->shard_count)].link->group;
    for (int shard = 0; shard < w->config.shards; shard++)
        if (strcmp(participant, world_group_name(shard)) == 0 && random_below(w, 2))
            server = world_primary(w, shard);
    world_run(w, random_below(w, 1000));
    return server >= 0 ? server : coordinator;
}

static int choose_aimed_server(struct world *w) {
    return w->transfers && random_below(w, 3) ? choose_committing_server(w) : choose_moving_server(w);
}

void faults_inject(struct world *w, int count) {
    for (; count && w->failure[0] == 0; count--) {
        bool aimed = w->config.migrations && random_below(w, 3);
        if (!aimed) world_run(w, 20000 + random_below(w, random_below(w, 2) ? 200000 : 3000000));
        if (w->pipelines && !aimed) pipelines_send(w, random_below(w, 5000));
        int server = aimed ? choose_aimed_server(w) : choose_server(w);
        losses_update(w);
        choose_fault(w, server)->inject(w, server);
    }
}
