/* See world.h. */
#include "tests/sim/failover/world.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/coordination/guard/guard_int.h"
#include "tests/sim/failover/client.h"
#include "tests/sim/failover/counters.h"
#include "tests/sim/failover/health.h"
#include "tests/sim/failover/neighbor.h"
#include "tests/sim/failover/operator.h"
#include "tests/sim/failover/pipelines.h"
#include "tests/sim/failover/plans.h"
#include "tests/sim/failover/planted.h"
#include "tests/sim/failover/planted_receipts.h"
#include "tests/sim/failover/relays.h"
#include "tests/sim/failover/slot_owners.h"
#include "tests/sim/failover/standby.h"
#include "tests/sim/failover/transfers.h"
#include <stdio.h>
#include <stdlib.h>

#define BOOTSTRAP_US 30000000
#define RECOVERY_US  30000000 /* a rebuild of the register begins after ten seconds */
#define POLL_US      50000

int world_sites = 1;
static bool has_small_standby, begins_old;

static const struct checker *const checkers[] = {
    &counters_checker, &slot_owners_checker, &health_checker,    &neighbor_checker,
    &plans_checker,    &transfers_checker,   &pipelines_checker, NULL};

#define FOR_EACH_CHECKER(it, w)                                                                              \
    for (const struct checker *const *it = checkers; *it; it++)                                              \
        if (((w)->config.cluster || !(*it)->needs_cluster) &&                                                \
            ((w)->config.migrations || !(*it)->needs_migrations) &&                                          \
            ((w)->transfers || !(*it)->needs_transfers) && ((w)->pipelines || !(*it)->needs_pipelines))

void world_fail(struct world *w, const char *fmt, ...) {
    va_list args;
    if (w->failure[0]) return;
    va_start(args, fmt);
    vsnprintf(w->failure, sizeof(w->failure), fmt, args);
    va_end(args);
    world_log(w, "FAILURE: %s", w->failure);
}

void world_log(const struct world *w, const char *fmt, ...) {
    va_list args;
    if (getenv("TORC_TEST_LOG") == NULL) return;
    fprintf(stderr, "--- %.3f s: ", (double)sim_now_us(w->sim) / 1e6);
    va_start(args, fmt);
    vfprintf(stderr, fmt, args);
    va_end(args);
    fputc('\n', stderr);
}

void world_run(struct world *w, int64_t us) {
    sim_run_until(w->sim, sim_now_us(w->sim) + us);
}

/* --- slow disks --- */

static void set_disk_delay(struct slow_disk *disk, struct io *io, int64_t delay_max_us) {
    *disk = (struct slow_disk){.delay_max_us = delay_max_us};
    sim_disk_stand_still(io, delay_max_us != 0);
}

static void poll_disk(struct world *w, struct slow_disk *disk, struct io *io) {
    if (disk->delay_max_us == 0 || sim_now_us(w->sim) < disk->next_us) return;
    sim_disk_stand_still(io, false);
    sim_disk_stand_still(io, true);
    uint64_t half_us = (uint64_t)disk->delay_max_us / 2;
    disk->next_us = sim_now_us(w->sim) + (int64_t)(half_us + rng_below(&w->rng, half_us + 1));
}

static void poll_disks(struct world *w) {
    for (int i = 0; i < w->server_count; i++)
        if (w->servers[i].server) poll_disk(w, &w->slow_disks[i], w->servers[i].server->io);
    for (struct sentinel_host *s = w->sentinels; s < w->sentinels + w->sentinel_count; s++)
        if (s->process) poll_disk(w, &s->slow_disk, sim_sentinel_io(s->process));
}

void world_slow_server_disk(struct world *w, int server, int64_t delay_max_us) {
    const struct machine *m = &w->servers[server];
    if (m->server == NULL || w->slow_disks[server].delay_max_us == delay_max_us) return;
    world_log(w, "the disk of server %d takes up to %lld ms longer", m->port, (long long)delay_max_us / 1000);
    set_disk_delay(&w->slow_disks[server], m->server->io, delay_max_us);
}

void world_slow_sentinel_disk(struct world *w, struct sentinel_host *s, int64_t delay_max_us) {
    if (s->process == NULL || s->slow_disk.delay_max_us == delay_max_us) return;
    world_log(w, "the disk of sentinel %d takes up to %lld ms longer", s->port,
              (long long)delay_max_us / 1000);
    set_disk_delay(&s->slow_disk, sim_sentinel_io(s->process), delay_max_us);
}

/* --- servers --- */

const char *world_group_name(int shard) {
    static const char *const names[SHARDS_MAX] = {"g0", "g1", "g2"};
    return names[shard];
}

const char *world_site_name(int site) {
    return site ? "us" : "eu";
}

int world_primary(const struct world *w, int shard) {
    int best = -1;
    for (int i = shard * SHARD_SERVERS; world_shard_of(i) == shard; i++) {
        const struct server *s = w->servers[i].server;
        if (s == NULL || !guard_is_primary(&s->guard)) continue;
        if (best < 0 || s->guard.epoch > w->servers[best].server->guard.epoch) best = i;
    }
    return best;
}

bool world_server_is_unprotected(const struct world *w, int server) {
    const struct server *s = w->servers[server].server;
    return s && !s->guard.option_managed && s->guard.group == NULL;
}

static void start_server(struct world *w, int server, const struct machine *primary, bool managed) {
    int site = has_small_standby ? server % SITE_SIZE == SITE_SIZE - 1 : server / SITE_SIZE;
    const char *const options[] = {
        "--appendfsync", w->fsync_always ? "always" : "everysec", "--primary-needs-lease",
        w->leases ? "yes" : "no", "--cluster-enabled", w->config.cluster ? "yes" : "no", "--sentinel-managed",
        managed ? "yes" : "no",
        /* The map file would be read from the real disk. */
        "--cluster-map", "", "--site",
        world_sites > 1 || has_small_standby ? world_site_name(site) : relays_site(), NULL};
    neighbor_leave_port(w, w->servers[server].port);
    old_release_starts = w->is_old[server];
    world_log(w, "server %d starts%s", w->servers[server].port,
              old_release_starts ? " with the old release" : "");
    machine_start(&w->servers[server], rng_next(&w->rng), primary, options);
    old_release_starts = false;
}

/* After the first start, every other server is fenced even if it has lost its disk. */
void world_start_server(struct world *w, int server) {
    if (w->servers[server].server == NULL) start_server(w, server, NULL, server % 2 == 0);
}

void world_stop_server(struct world *w, int server, enum machine_end how) {
    static const char *const verbs[] = {[END_CLEAN] = "shuts down",
                                        [END_KILLED] = "is killed",
                                        [END_POWER] = "loses power",
                                        [END_WIPED] = "loses its disk"};
    struct machine *m = &w->servers[server];
    if (m->server == NULL) return;
    world_log(w, "server %d %s", m->port, verbs[how]);
    if (how != END_CLEAN) w->crashes[world_shard_of(server)]++;
    if (how != END_CLEAN) w->losses.crashed[world_shard_of(server)] = true;
    if (how == END_WIPED) w->losses.wiped[server] = true;
    world_slow_server_disk(w, server, 0);
    machine_stop(m, how);
}

void world_pause_server(struct world *w, int server, bool paused) {
    struct machine *m = &w->servers[server];
    if (m->server == NULL || m->paused == paused) return;
    world_log(w, "server %d %s", m->port, paused ? "is paused" : "resumes");
    machine_pause(m, paused);
}

/* --- sentinels and the proxy --- */

void world_start_sentinel(struct world *w, struct sentinel_host *s) {
    struct buf groups = {0};
    if (s->process) return;
    neighbor_leave_port(w, s->port);
    int site = world_sites > 1 && s->host >= HOST_FIRST_SERVER;
    if (world_sites > 1) buf_printf(&groups, "site %s\n", world_site_name(site));
    if (has_small_standby) buf_printf(&groups, "site %s\n", world_site_name(s->host == SENTINELS));
    for (int i = site * SITE_SIZE; i < w->server_count; i += SHARD_SERVERS) {
        const char *name = world_group_name(world_shard_of(i));
        buf_printf(&groups, "sentinel monitor %s 127.0.0.%u %d 2\n", name, w->servers[i].host,
                   w->servers[i].port);
        /* Well within a lease, so that only the protocol keeps two primaries apart. */
        buf_printf(&groups, "sentinel down-after-milliseconds %s 200\n", name);
    }
    world_log(w, "sentinel %d starts", s->port);
    s->process = sim_sentinel_start(w->sim, rng_next(&w->rng), s->host, s->port, buf_cstr(&groups), &s->disk);
    buf_deinit(&groups);
}

void world_stop_sentinel(struct world *w, struct sentinel_host *s) {
    if (s->process == NULL) return;
    world_log(w, "sentinel %d stops", s->port);
    world_slow_sentinel_disk(w, s, 0);
    sim_sentinel_stop(&s->process, w->sim);
}

void world_wipe_sentinel(struct world *w, struct sentinel_host *s) {
    world_stop_sentinel(w, s);
    world_log(w, "sentinel %d loses its disk", s->port);
    buf_clear(&s->disk.state);
    if (++w->losses.sentinels > SENTINELS / 2) w->register_lost = true;
}

void world_start_proxy(struct world *w) {
    struct buf sentinels = {0};
    if (w->proxy) return;
    world_log(w, "the proxy starts");
    for (int i = 0; i < w->sentinel_count; i++)
        buf_printf(&sentinels, "%s127.0.0.%u:%d", i ? "," : "", w->sentinels[i].host, w->sentinels[i].port);
    sim_place(w->sim, HOST_PROXY);
    w->proxy = sim_proxy_start(w->sim, buf_cstr(&sentinels));
    buf_deinit(&sentinels);
}

void world_stop_proxy(struct world *w) {
    if (w->proxy == NULL) return;
    world_log(w, "the proxy stops");
    w->proxy_paused = false;
    sim_proxy_stop(&w->proxy);
}

void world_pause_proxy(struct world *w, bool paused) {
    if (w->proxy == NULL || w->proxy_paused == paused) return;
    world_log(w, "the proxy %s", paused ? "is paused" : "resumes");
    w->proxy_paused = paused;
    sim_proxy_pause(w->proxy, paused);
}

/* --- links --- */

void world_cut(struct world *w, unsigned from, unsigned to) {
    if (from == to) return;
    world_log(w, "the link from host %u to host %u is cut", from, to);
    if (w->cut_us[from][to] == 0) w->cut_us[from][to] = sim_now_us(w->sim);
    sim_link_cut(w->sim, from, to, true);
}

void world_restore_link(struct world *w, unsigned from, unsigned to) {
    if (from == to) return;
    w->cut_us[from][to] = 0;
    sim_link_cut(w->sim, from, to, false);
    sim_link_delay(w->sim, from, to, 0);
}

void world_cut_both(struct world *w, unsigned a, unsigned b) {
    world_cut(w, a, b);
    world_cut(w, b, a);
}

void world_cut_shard_from_sentinels(struct world *w, int shard) {
    for (int server = shard * SHARD_SERVERS; world_shard_of(server) == shard; server++)
        for (int i = 0; i < w->sentinel_count; i++)
            world_cut_both(w, w->servers[server].host, w->sentinels[i].host);
}

void world_heal(struct world *w) {
    world_log(w, "all links are restored");
    for (unsigned from = 1; from < SIM_MACHINES; from++)
        for (unsigned to = 1; to < SIM_MACHINES; to++)
            world_restore_link(w, from, to);
    for (int i = 0; i < w->server_count; i++) {
        world_slow_server_disk(w, i, 0);
        world_start_server(w, i);
    }
    for (int i = 0; i < w->sentinel_count; i++) {
        world_slow_sentinel_disk(w, &w->sentinels[i], 0);
        world_start_sentinel(w, &w->sentinels[i]);
    }
    world_start_proxy(w);
    world_pause_proxy(w, false);
}

/* --- waiting for a state --- */

/* Runs until `missing` returns NULL, for at most `within_us`. Returns its last answer. */
static const char *wait_for(struct world *w, const char *(*missing)(const struct world *),
                            int64_t within_us) {
    for (int64_t us = 0; us < within_us && missing(w); us += POLL_US)
        world_run(w, POLL_US);
    return missing(w);
}

static const char *missing_member(const struct world *w) {
    for (int shard = 0; shard < w->config.shards; shard++) {
        for (int i = 0; i < w->sentinel_count; i++) {
            const struct record *r = sim_sentinel_record(w->sentinels[i].process);
            const struct record_group *g = record_group(r, slice_of(world_group_name(shard)));
            if ((int)r->sentinel_count != w->sentinel_count) return "the sentinels do not find each other";
            if (g == NULL || (int)g->member_count != SHARD_SERVERS) return "a server is not recorded";
        }
        if (world_primary(w, shard) < 0) return "a shard has no primary";
    }
    return NULL;
}

static const char *missing_acks(const struct world *w) {
    for (int i = 0; i < w->sentinel_count; i++) {
        const struct record *r = sim_sentinel_record(w->sentinels[i].process);
        for (unsigned k = 0; k < r->group_count; k++)
            if (r->groups[k].acks != w->acks) return "the number of acks does not take effect";
    }
    return NULL;
}

static const char *missing_replica(const struct world *w) {
    for (int i = 0; i < w->server_count; i++)
        if (i != world_primary(w, world_shard_of(i)) &&
            guard_member_state(&w->servers[i].server->guard) != MEMBER_FOLLOWING)
            return "a server does not follow its primary";
    return NULL;
}

static const char *missing_service(const struct world *w) {
    const char *missing = NULL;
    FOR_EACH_CHECKER(it, w) {
        if (has_small_standby && *it == &health_checker) continue; /* two voters are never healthy */
        if (missing == NULL) missing = (*it)->missing_service(w);
    }
    return missing;
}

static const char *wait_for_service(struct world *w) {
    FOR_EACH_CHECKER(it, w) {
        if ((*it)->expect_service) (*it)->expect_service(w);
    }
    return wait_for(w, missing_service, RECOVERY_US);
}

/* --- start and end --- */

static void client_turn(void *owner) {
    struct world *w = owner;
    io_turn(w->client_io, 2000);
    if (w->stopping) return;
    poll_disks(w);
    FOR_EACH_CHECKER(it, w) {
        if ((*it)->poll) (*it)->poll(w);
    }
    clients_turn(w);
}

/* Returns what went wrong, or NULL. */
static const char *bootstrap(struct world *w) {
    const char *missing = wait_for(w, missing_member, BOOTSTRAP_US);
    for (int shard = 0; shard < w->config.shards && w->acks; shard++)
        sim_sentinel_set_acks(w->sentinels[0].process, world_group_name(shard), w->acks);
    if (missing == NULL) missing = wait_for(w, missing_acks, BOOTSTRAP_US);
    if (missing == NULL) missing = wait_for(w, missing_replica, BOOTSTRAP_US);
    if (missing == NULL && world_sites > 1) standby_begin(w);
    w->deployment = sim_sentinel_record(w->sentinels[0].process)->deployment;
    world_start_proxy(w);
    if (w->config.cluster) operator_start(w);
    FOR_EACH_CHECKER(it, w) {
        if ((*it)->start) (*it)->start(w);
    }
    sim_set_turn(w->client_io, client_turn, w);
    return missing ? missing : wait_for_service(w);
}

struct world *world_create(uint64_t seed, struct world_config config) {
    must(config.shards >= 1 && config.shards <= SHARDS_MAX && (config.cluster || config.shards == 1));
    struct world *w = mem_zalloc(sizeof(*w));
    char error[160];
    w->config = config;
    w->server_count = config.shards * SHARD_SERVERS;
    w->sentinel_count = SENTINELS * world_sites;
    w->host_count = HOST_FIRST_SERVER - 1 + (unsigned)w->server_count;
    w->acks = config.safeguards == LEASES_ONLY ? 0 : 1;
    w->leases = config.safeguards != ACKS_ONLY;
    w->fsync_always = seed % 2;
    w->client_timeout_us = 300000;
    list_init(&w->clients);
    rng_seed(&w->rng, seed);
    planted_world = w->sim = sim_create(&(struct sim_config){.seed = seed, .job_max_us = 500});
    for (int i = 0; i < w->server_count; i++) {
        int first = i - i % SHARD_SERVERS;
        machine_init(&w->servers[i], w->sim, HOST_FIRST_SERVER + (unsigned)i, 7000 + i);
        w->is_old[i] = begins_old;
        w->servers[i].spills = machine_spills_with(seed);
        start_server(w, i, i == first ? NULL : &w->servers[first], false);
    }
    sim_place(w->sim, HOST_CLIENTS);
    w->client_io = io_create(&(struct io_config){.engine = IO_ENGINE_SIM, .world = w->sim}, error);
    for (int i = 0; i < w->sentinel_count; i++) {
        w->sentinels[i] = (struct sentinel_host){.host = (unsigned)i + 1, .port = SENTINEL_FIRST_PORT + i};
        if (i >= SENTINELS) w->sentinels[i].host = ++w->host_count;
        world_start_sentinel(w, &w->sentinels[i]);
    }
    const char *missing = bootstrap(w);
    if (missing) world_fail(w, "at the start, %s", missing);
    if (config.migrations) plans_begin(w);
    w->longest_gap_us = 0;
    return w;
}

struct world *world_create_with_standby(uint64_t seed, enum safeguards safeguards) {
    world_sites = 2;
    return world_create(seed, (struct world_config){.safeguards = safeguards, .shards = 1});
}

struct world *world_create_with_small_standby(uint64_t seed) {
    has_small_standby = true;
    return world_create(seed, (struct world_config){LEASES_ONLY, SHARDS_MAX, true, false});
}

struct world *world_create_old(uint64_t seed, struct world_config config) {
    begins_old = true;
    return world_create(seed, config);
}

static void log_server_state(const struct world *w, const struct machine *m) {
    const struct server *s = m->server;
    world_log(w, "server %d: %s, epoch %llu, record %llu, stream %.16s at %llu", m->port,
              member_state_name(guard_member_state(&s->guard)), (unsigned long long)guard_epoch(&s->guard),
              (unsigned long long)s->guard.record.version, s->repl.stream.id,
              (unsigned long long)s->repl.stream.applied);
}

void world_recover(struct world *w) {
    if (w->failure[0]) return;
    world_log(w, "recovery begins");
    world_heal(w);
    for (int i = 0; i < w->server_count; i++)
        world_pause_server(w, i, false);
    if (w->config.cluster) operator_restore_home_ranges(w);
    /* A rebuilt record lacks the changes that no server had stored yet. */
    if (w->config.migrations)
        plans_end(w);
    else if (w->config.cluster && w->register_lost)
        operator_repeat_assignment(w);
    const char *missing = wait_for_service(w);
    if (missing == NULL) missing = wait_for(w, missing_replica, RECOVERY_US);
    if (missing == NULL && w->config.migrations) {
        plans_run_one(w);
        missing = wait_for_service(w);
    }
    for (int i = 0; i < w->server_count; i++)
        log_server_state(w, &w->servers[i]);
    if (missing) world_fail(w, "after all faults have ended, %s", missing);
    FOR_EACH_CHECKER(it, w) {
        if ((*it)->check_final_state) (*it)->check_final_state(w);
    }
}

void world_destroy(struct world *w, char *failure) {
    w->stopping = true;
    clients_close(w);
    FOR_EACH_CHECKER(it, w) {
        (*it)->destroy(w);
    }
    if (w->config.cluster) operator_destroy(w);
    world_stop_proxy(w);
    for (int i = 0; i < w->sentinel_count; i++) {
        world_stop_sentinel(w, &w->sentinels[i]);
        buf_deinit(&w->sentinels[i].disk.state);
    }
    for (int i = 0; i < w->server_count; i++) {
        world_stop_server(w, i, END_CLEAN);
        machine_deinit(&w->servers[i]);
    }
    io_destroy(&w->client_io);
    sim_destroy(&w->sim);
    memcpy(failure, w->failure, sizeof(w->failure));
    mem_free(w);
    has_small_standby = begins_old = false;
    world_sites = 1;
}
