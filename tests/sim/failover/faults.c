/* See faults.h. Each fault gets a random server, which it may use as its victim or to pick a shard. */
#include "tests/sim/failover/faults.h"
#include "tests/sim/failover/operator.h"

static int random_below(struct world *w, int limit) {
    return (int)rng_below(&w->rng, (uint64_t)limit);
}

static unsigned random_host(struct world *w) {
    return 1 + (unsigned)rng_below(&w->rng, w->host_count);
}

/* --- processes --- */

static void stop_or_start(struct world *w, int server, enum machine_end how) {
    if (w->servers[server].server)
        world_stop_server(w, server, how);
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

/* The server restarts on a new port, or swaps its address with a stopped server of its shard. */
static void move_server(struct world *w, int server) {
    struct machine *m = &w->servers[server], *other = &w->servers[world_next_in_shard(server)];
    unsigned host = m->host;
    int port = m->port;
    world_stop_server(w, server, END_KILLED);
    if (other->server) {
        m->port += SERVERS_MAX + 1;
    } else {
        m->host = other->host, m->port = other->port;
        other->host = host, other->port = port;
    }
    world_log(w, "server %d moves to port %d", port, m->port);
    world_start_server(w, server);
}

static void stop_sentinel(struct world *w, int server) {
    struct sentinel_host *s = &w->sentinels[random_below(w, SENTINELS)];
    if (s->process)
        world_stop_sentinel(w, s);
    else
        world_start_sentinel(w, s);
}

/* The sentinel returns with a new id and replaces its former self. Until it has, no other one may lose its
 * disk, because a majority must keep the record. */
static void wipe_sentinel(struct world *w, int server) {
    uint64_t configuration = 0;
    for (int i = 0; i < SENTINELS; i++) {
        const struct sim_sentinel *s = w->sentinels[i].process;
        if (s == NULL || sim_sentinel_count(s) != SENTINELS) return;
        if (i && sim_sentinel_configuration(s) != configuration) return;
        configuration = sim_sentinel_configuration(s);
    }
    if (configuration == w->wiped_configuration) return;
    w->wiped_configuration = configuration;
    struct sentinel_host *s = &w->sentinels[random_below(w, SENTINELS)];
    world_stop_sentinel(w, s);
    world_log(w, "sentinel %d loses its disk", s->port);
    buf_clear(&s->disk);
    world_start_sentinel(w, s);
}

static void pause_proxy(struct world *w, int server) {
    world_pause_proxy(w, !w->proxy_paused);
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

/* --- choosing one --- */

static const struct fault {
    void (*inject)(struct world *w, int server);
    int weight;
    int min_shards;
} faults[] = {
    {kill_server, 6, 1},
    {cut_power, 3, 1},
    {pause_server, 3, 1},
    {move_server, 3, 1},
    {stop_sentinel, 2, 1},
    {wipe_sentinel, 1, 1},
    {pause_proxy, 3, 1},
    {partition, 6, 1},
    {break_server_links, 3, 1},
    {break_any_links, 3, 1},
    {cut_shard_from_sentinels, 2, 2},
    {heal, 6, 1},
    {planned_failover, 3, 1},
    {move_slots, 12, 2},
    {move_slots_from_isolated_shard, 4, 2},
    {empty_last_shard, 6, 2},
};

static const struct fault *choose_fault(struct world *w) {
    const struct fault *chosen = NULL;
    int total = 0;
    for (size_t i = 0; i < sizeof(faults) / sizeof(*faults); i++) {
        if (w->config.shards < faults[i].min_shards) continue;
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

void faults_inject(struct world *w, int count) {
    for (; count && w->failure[0] == 0; count--) {
        world_run(w, 20000 + random_below(w, random_below(w, 2) ? 200000 : 3000000));
        int server = choose_server(w);
        choose_fault(w)->inject(w, server);
    }
}
