/* read-policy fresh under lagging replicas, failovers and slot moves (sessions.h). */
#include "tests/sim/failover/faults.h"
#include "tests/sim/failover/plans.h"
#include "tests/sim/failover/relays.h"
#include "tests/sim/failover/sessions.h"
#include "tests/unit/support/test.h"
#include <stdlib.h>

#ifdef TORC_SANITIZED
#define SEEDS 1
#else
#define SEEDS 3
#endif

#define FAULTS        8
#define LAG_MAX_US    60000
#define PLANTED_SEEDS 10

enum scope { SCOPE_CLIENT, SCOPE_PROXY };

static struct world *create(uint64_t seed, int scope, struct sessions **sessions) {
    sim_proxy_fresh_scope = scope == SCOPE_PROXY ? "proxy" : "client";
    struct world *w = world_create(seed, (struct world_config){ACKS_AND_LEASES, 2, true, true});
    *sessions = sessions_begin(w, scope == SCOPE_PROXY);
    sessions_expect_replica_reads(*sessions);
    return w;
}

/* Delays the links to one random server of each shard, or to none. */
static void set_lag(struct world *w, bool lags) {
    for (int first = 0; first < w->server_count; first += SHARD_SERVERS) {
        int slow = first + (int)rng_below(&w->rng, SHARD_SERVERS);
        for (int to = first; to < first + SHARD_SERVERS; to++) {
            uint32_t us = lags && to == slow ? (uint32_t)rng_below(&w->rng, LAG_MAX_US) : 0;
            for (int from = first; from < first + SHARD_SERVERS; from++)
                if (from != to) sim_link_delay(w->sim, w->servers[from].host, w->servers[to].host, us);
        }
    }
}

static void finish(struct world *w, struct sessions *sessions, struct world_result *result) {
    set_lag(w, false);
    if (w->failure[0] == 0) world_recover(w);
    if (w->failure[0] == 0) sessions_expect_replica_reads(sessions);
    world_destroy(w, result->failure);
    sessions_destroy(&sessions);
}

static void random_faults(uint64_t seed, int scope, struct world_result *result) {
    struct sessions *sessions;
    struct world *w = create(seed, scope, &sessions);
    for (int i = 0; i < FAULTS && w->failure[0] == 0; i++) {
        set_lag(w, true);
        faults_inject(w, 1);
    }
    finish(w, sessions, result);
}

static void lagging_replicas(uint64_t seed, int scope, struct world_result *result) {
    struct sessions *sessions;
    struct world *w = create(seed, scope, &sessions);
    for (int i = 0; i < 6 && w->failure[0] == 0; i++) {
        set_lag(w, true);
        world_run(w, 400000);
    }
    finish(w, sessions, result);
}

/* Slots move while the proxy reaches only one replica of each shard, which gets the stream but no record. */
static void late_records(uint64_t seed, int scope, struct world_result *result) {
    struct sessions *sessions;
    struct world *w = create(seed, scope, &sessions);
    int primaries[SHARDS_MAX];
    plans_end(w);
    for (int shard = 0; shard < w->config.shards; shard++) {
        primaries[shard] = world_primary(w, shard);
        world_cut_both(w, HOST_PROXY,
                       w->servers[world_next_in_shard(world_next_in_shard(primaries[shard]))].host);
    }
    world_run(w, 1000000);
    sessions_read_only(sessions);
    world_run(w, 300000);
    for (int shard = 0; shard < w->config.shards; shard++) {
        world_cut_both(w, HOST_PROXY, w->servers[primaries[shard]].host);
        for (int i = 0; i < SENTINELS; i++) {
            world_cut_both(w, w->sentinels[i].host, HOST_PROXY);
            world_cut_both(w, w->sentinels[i].host, w->servers[world_next_in_shard(primaries[shard])].host);
        }
    }
    plans_begin(w);
    world_run(w, 2000000);
    finish(w, sessions, result);
}

static void no_client_reads_backwards(void **state) {
    seeds_run(random_faults, SCOPE_CLIENT, SEEDS, NULL);
}

static void no_client_of_the_proxy_reads_behind_another(void **state) {
    seeds_run(random_faults, SCOPE_PROXY, SEEDS, NULL);
}

static void a_replica_with_an_old_record_serves_no_dropped_keys(void **state) {
    seeds_run(late_records, SCOPE_CLIENT, SEEDS, NULL);
}

static void with_relays(uint64_t seed, int scope, struct world_result *result) {
    relays_run(random_faults, seed, scope, result);
}

static void followers_of_relays_serve_fresh_reads(void **state) {
    seeds_run_costly(with_relays, SCOPE_PROXY, SEEDS);
}

static void planted_bugs_are_found(void **state) {
    static const struct {
        enum reads_plant plant;
        enum scope scope;
        seeds_world world;
    } bugs[] = {{READS_PLANT_FORGETS_REPLICAS, SCOPE_CLIENT, lagging_replicas},
                {READS_PLANT_KEEPS_WATERMARKS, SCOPE_CLIENT, lagging_replicas},
                {READS_PLANT_OVERTAKES, SCOPE_CLIENT, lagging_replicas},
                {READS_PLANT_OLD_RECORD, SCOPE_CLIENT, late_records}};
#ifdef TORC_SANITIZED
    skip();
#endif
    if (getenv("TORC_SIM_SEED")) skip();
    const char *only = getenv("TORC_SIM_PLANT");
    for (size_t i = 0; i < sizeof(bugs) / sizeof(*bugs); i++) {
        if (only && atoi(only) != (int)bugs[i].plant) continue;
        reads_planted = bugs[i].plant;
        if (seeds_find_failure(bugs[i].world, bugs[i].scope, PLANTED_SEEDS) == 0)
            fail_msg("planted bug %d is not found", reads_planted);
    }
    reads_planted = READS_PLANT_NONE;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_client_reads_backwards),
        cmocka_unit_test(no_client_of_the_proxy_reads_behind_another),
        cmocka_unit_test(a_replica_with_an_old_record_serves_no_dropped_keys),
        cmocka_unit_test(followers_of_relays_serve_fresh_reads),
        cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
