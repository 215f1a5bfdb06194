/* Real servers, sentinels and a proxy in simulated worlds (world.h). seeds.h explains how to replay one. */
#include "tests/sim/failover/faults.h"
#include "tests/sim/failover/half_transfers.h"
#include "tests/sim/failover/planted.h"
#include "tests/sim/failover/relays.h"
#include "tests/sim/failover/scenarios.h"
#include "tests/sim/failover/standby.h"
#include "tests/sim/failover/transfer_scenarios.h"
#include "tests/sim/failover/transfers.h"
#include "tests/unit/support/test.h"
#include <stdlib.h>

#ifdef TORC_SANITIZED
#define SEEDS 1 /* a sanitized build is ten times slower */
#else
#define SEEDS 4
#endif

#define PLANTED_SEEDS 60 /* a planted bug must be found within this many worlds */
#define FAULTS        12 /* in a world with one shard */
#define COUNT(array)  (sizeof(array) / sizeof(*(array)))

static void skip_if_sanitized(void) {
#ifdef TORC_SANITIZED
    skip();
#endif
}

/* --- failover times --- */

static void assert_replaced_within(struct world *w, int primary, int64_t gap_max_us) {
    char failure[FAILURE_MAX];
    print_message("no write was acknowledged for %lld ms\n", (long long)w->longest_gap_us / 1000);
    assert_int_not_equal(world_primary(w, 0), -1);
    assert_int_not_equal(world_primary(w, 0), primary);
    assert_true(w->longest_gap_us < gap_max_us);
    world_destroy(w, failure);
    assert_string_equal(failure, "");
}

static void a_dead_primary_is_replaced(void **state) {
    struct world *w = world_create(1, (struct world_config){LEASES_ONLY, 1, false, false});
    int primary = world_primary(w, 0);
    assert_string_equal(w->failure, "");
    world_stop_server(w, primary, END_KILLED);
    world_run(w, 2000000);
    assert_replaced_within(w, primary, 1000000);
}

/* Its heartbeats still arrive at first, but it receives packets only from clients. */
static void a_primary_that_receives_nothing_is_replaced(void **state) {
    struct world *w = world_create(1, (struct world_config){LEASES_ONLY, 1, false, false});
    int primary = world_primary(w, 0);
    assert_string_equal(w->failure, "");
    for (unsigned host = 1; host <= w->host_count; host++)
        if (host != HOST_CLIENTS) world_cut(w, host, w->servers[primary].host);
    world_run(w, 5000000);
    assert_replaced_within(w, primary, 1500000);
}

/* The sentinels rest by then, and each round meets them at another moment of their rest. */
static int64_t mean_gap_us(bool is_killed) {
    enum { ROUNDS = 20 };
    int64_t sum_us = 0;
    for (int round = 0; round < ROUNDS; round++) {
        char failure[FAILURE_MAX];
        struct world *w =
            world_create((uint64_t)round + 1, (struct world_config){LEASES_ONLY, 1, false, false});
        int primary = world_primary(w, 0);
        world_run(w, 1500000 + round * 5000);
        if (is_killed)
            world_stop_server(w, primary, END_KILLED);
        else
            world_pause_server(w, primary, true);
        world_run(w, 2000000);
        assert_int_not_equal(world_primary(w, 0), primary);
        sum_us += w->longest_gap_us;
        world_destroy(w, failure);
        assert_string_equal(failure, "");
    }
    print_message("no write was acknowledged for %lld ms on average\n", (long long)sum_us / ROUNDS / 1000);
    return sum_us / ROUNDS;
}

static void resting_sentinels_replace_a_primary_as_fast(void **state) {
    assert_true(mean_gap_us(true) < 410000);
    assert_true(mean_gap_us(false) < 670000);
}

/* --- random faults --- */

static void run_random_faults(uint64_t seed, struct world_config config, struct world_result *result) {
    struct world *w = world_create(seed, config);
    faults_inject(w, config.shards > 1 ? FAULTS * 3 / 2 : FAULTS);
    world_recover(w);
    world_destroy(w, result->failure);
}

/* The seed picks the layout. Their number is odd, so that each meets both fsync policies. */
static void any_layout(uint64_t seed, int safeguards, struct world_result *result) {
    static const struct world_config layouts[] = {{.shards = 1},
                                                  {.shards = 2, .cluster = true},
                                                  {.shards = 1},
                                                  {.shards = 1, .cluster = true},
                                                  {.shards = 3, .cluster = true}};
    struct world_config config = layouts[(seed + (uint64_t)safeguards) % COUNT(layouts)];
    config.safeguards = (enum safeguards)safeguards;
    run_random_faults(seed, config, result);
}

static void one_group(uint64_t seed, int safeguards, struct world_result *result) {
    run_random_faults(seed, (struct world_config){(enum safeguards)safeguards, 1, false, false}, result);
}

static void two_shards(uint64_t seed, int safeguards, struct world_result *result) {
    run_random_faults(seed, (struct world_config){(enum safeguards)safeguards, 2, true, false}, result);
}

static void moving_slots(uint64_t seed, int safeguards, struct world_result *result) {
    struct world_config config = {(enum safeguards)safeguards, seed % 5 ? 2 : 3, true, true};
    struct world *w = world_create(seed, config);
    faults_inject(w, FAULTS);
    world_recover(w);
    world_destroy(w, result->failure);
}

/* The seed picks the safeguards. */
static void any_moving_slots(uint64_t seed, int unused, struct world_result *result) {
    moving_slots(seed, (int)(seed % 3), result);
}

static void transfers(uint64_t seed, int safeguards, struct world_result *result) {
    struct world_config config = {(enum safeguards)safeguards, seed % 3 ? 2 : 3, true, true};
    struct world *w = world_create(seed, config);
    transfers_begin(w);
    if (seed & 2) transfers_keep_values(w);
    faults_inject(w, FAULTS);
    world_recover(w);
    world_destroy(w, result->failure);
}

static void two_sites(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = world_create_with_standby(seed, (enum safeguards)safeguards);
    faults_inject(w, FAULTS / 2);
    standby_heal(w);
    world_recover(w);
    standby_await_roles(w);
    world_destroy(w, result->failure);
}

static void any_two_sites(uint64_t seed, int unused, struct world_result *result) {
    two_sites(seed, (int)(seed % 3), result);
}

static void takeover(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = world_create_with_standby(seed, (enum safeguards)safeguards);
    standby_take_over(w, 0);
    world_recover(w);
    world_destroy(w, result->failure);
}

static uint64_t trace_of(uint64_t seed) {
    char failure[FAILURE_MAX];
    struct world *w = world_create(seed, (struct world_config){ACKS_AND_LEASES, 2, true, false});
    faults_inject(w, 4);
    uint64_t trace = sim_trace(w->sim);
    world_destroy(w, failure);
    return trace;
}

static void a_seed_replays_to_the_byte(void **state) {
    skip_if_sanitized();
    uint64_t first = trace_of(1);
    assert_true(trace_of(1) == first);
    assert_true(trace_of(2) != first);
}

static void random_faults_with_acks_and_leases(void **state) {
    seeds_run(any_layout, ACKS_AND_LEASES, SEEDS, NULL);
}

static void random_faults_with_leases_only(void **state) {
    seeds_run(any_layout, LEASES_ONLY, SEEDS, NULL);
}

static void random_faults_with_acks_only(void **state) {
    seeds_run(any_layout, ACKS_ONLY, SEEDS, NULL);
}

static void random_faults_while_slots_move(void **state) {
    seeds_run_costly(any_moving_slots, 0, SEEDS);
}

static void random_faults_during_transfers(void **state) {
    seeds_run_costly(transfers, ACKS_AND_LEASES, SEEDS);
}

static void a_crash_at_each_step_of_calls(void **state) {
    skip_if_sanitized();
    seeds_run(scenario_crossed_scripts, ACKS_AND_LEASES, CROSSED_CASES, NULL);
}

static void scripts_that_want_each_others_keys(void **state) {
    skip_if_sanitized();
    seeds_run_scenario(scenario_staggered_scripts, ACKS_AND_LEASES);
}

static void random_faults_with_a_standby_site(void **state) {
    skip_if_sanitized();
    seeds_run_scenario(any_two_sites, 0); /* twice the processes, and long waits */
}

static void a_standby_takes_over(void **state) {
    skip_if_sanitized();
    seeds_run_scenario(takeover, ACKS_AND_LEASES);
}

static void with_relays(uint64_t seed, int unused, struct world_result *result) {
    relays_run(any_layout, seed, (int)(seed % 3), result);
}

static void random_faults_with_relays(void **state) {
    seeds_run_costly(with_relays, 0, SEEDS);
}

static void half_transfers_are_named(void **state) {
    skip_if_sanitized();
    seeds_run_costly(scenario_half_transfers, 0, SEEDS);
}

/* --- scenarios --- */

#define SCENARIO_TEST(name, safeguards)                                                                      \
    static void name(void **state) {                                                                         \
        skip_if_sanitized();                                                                                 \
        seeds_run_scenario(scenario_##name, safeguards);                                                     \
    }

SCENARIO_TEST(restart_during_failover, ACKS_ONLY)
SCENARIO_TEST(crash_together, ACKS_AND_LEASES)
SCENARIO_TEST(minority, ACKS_AND_LEASES)
SCENARIO_TEST(late_renewals, ACKS_AND_LEASES)
SCENARIO_TEST(unknown_replica, ACKS_AND_LEASES)
SCENARIO_TEST(more_acks, ACKS_AND_LEASES)
SCENARIO_TEST(late_record, ACKS_ONLY)
SCENARIO_TEST(new_sentinels, LEASES_ONLY)
SCENARIO_TEST(long_turn, LEASES_ONLY)
SCENARIO_TEST(reused_address, ACKS_AND_LEASES)
SCENARIO_TEST(rebuild_from_stale_replica, LEASES_ONLY)
SCENARIO_TEST(wiped_machine, ACKS_AND_LEASES)
SCENARIO_TEST(move_during_rebuild, ACKS_AND_LEASES)
SCENARIO_TEST(shutdown_while_loading, ACKS_AND_LEASES)
SCENARIO_TEST(emptied_shard, ACKS_AND_LEASES)
SCENARIO_TEST(isolated_former_owner, ACKS_AND_LEASES)
SCENARIO_TEST(undisturbed_moves, LEASES_ONLY)
SCENARIO_TEST(late_ready, ACKS_AND_LEASES)
SCENARIO_TEST(slow_commit, ACKS_AND_LEASES)
SCENARIO_TEST(lost_copy, LEASES_ONLY)
SCENARIO_TEST(failing_relay, ACKS_AND_LEASES)
SCENARIO_TEST(stale_relay, LEASES_ONLY)
SCENARIO_TEST(undisturbed_transfers, ACKS_AND_LEASES)
SCENARIO_TEST(hot_accounts, ACKS_AND_LEASES)
SCENARIO_TEST(moving_accounts, ACKS_AND_LEASES)
SCENARIO_TEST(lost_lock, ACKS_AND_LEASES)
SCENARIO_TEST(lost_apply, ACKS_AND_LEASES)
SCENARIO_TEST(lost_commit_record, ACKS_AND_LEASES)
SCENARIO_TEST(lost_confirmation, ACKS_AND_LEASES)
SCENARIO_TEST(returning_commit_record, ACKS_AND_LEASES)
SCENARIO_TEST(lock_in_full_sync, ACKS_AND_LEASES)
SCENARIO_TEST(slow_participant, ACKS_AND_LEASES)
SCENARIO_TEST(expired_read_lock, ACKS_AND_LEASES)
SCENARIO_TEST(commit_at_deposed_primary, ACKS_ONLY)
SCENARIO_TEST(inquiry_at_deposed_primary, ACKS_ONLY)
SCENARIO_TEST(blocked_during_handover, ACKS_AND_LEASES)

/* --- planted bugs --- */

static void planted_bugs_are_found(void **state) {
    static const struct {
        enum plant plant;
        enum safeguards safeguards;
        seeds_world world;
    } bugs[] = {{PLANT_ANY_RUN, ACKS_AND_LEASES, one_group},
                {PLANT_NO_LEASE, ACKS_AND_LEASES, one_group},
                {PLANT_LINKED_REPLICAS, ACKS_AND_LEASES, one_group},
                {PLANT_FORGOTTEN_FENCE, ACKS_ONLY, scenario_restart_during_failover},
                {PLANT_FENCED_LINK, ACKS_ONLY, scenario_restart_during_failover},
                {PLANT_NO_FIRST_ENTRY, ACKS_ONLY, one_group},
                {PLANT_NO_ACKS, ACKS_ONLY, scenario_minority},
                {PLANT_ANY_REPLICA, ACKS_AND_LEASES, scenario_unknown_replica},
                {PLANT_EARLY_SATISFIED, ACKS_AND_LEASES, scenario_more_acks},
                {PLANT_OLD_RECORD, ACKS_ONLY, scenario_late_record},
                {PLANT_CLAIMS_COMPLETE, ACKS_AND_LEASES, scenario_crash_together},
                {PLANT_ONE_SENTINEL, ACKS_AND_LEASES, scenario_minority},
                {PLANT_LATE_RENEWAL, ACKS_AND_LEASES, scenario_late_renewals},
                {PLANT_ANY_CONFIGURATION, LEASES_ONLY, scenario_new_sentinels},
                {PLANT_LONG_TURN, LEASES_ONLY, scenario_long_turn},
                {PLANT_EMPTIED_KEEPS_MAP, ACKS_AND_LEASES, scenario_emptied_shard},
                {PLANT_EMPTIED_KEEPS_MAP, ACKS_AND_LEASES, two_shards},
                {PLANT_NO_RELEASE_WAIT, ACKS_AND_LEASES, scenario_isolated_former_owner},
                {PLANT_NO_RELEASE_WAIT, ACKS_AND_LEASES, two_shards},
                {PLANT_ANY_SERVER, ACKS_AND_LEASES, scenario_reused_address},
                {PLANT_FEW_PROMISES, LEASES_ONLY, scenario_rebuild_from_stale_replica},
                {PLANT_NEXT_GENERATION, ACKS_AND_LEASES, takeover},
                {PLANT_STANDBY_ELECTS, ACKS_AND_LEASES, takeover},
                {PLANT_NO_PARTICIPANT_AUDIT, LEASES_ONLY, scenario_half_transfers},
                {PLANT_AUDIT_PASSES_LOCKS, LEASES_ONLY, scenario_half_transfers},
                {PLANT_THAWS_EARLY, ACKS_AND_LEASES, scenario_slow_commit},
                {PLANT_ANY_EPOCHS, ACKS_AND_LEASES, scenario_late_ready},
                {PLANT_LATE_ABORT, ACKS_AND_LEASES, scenario_slow_commit},
                {PLANT_EARLY_DROP, LEASES_ONLY, scenario_lost_copy},
                {PLANT_STALE_RELAY, LEASES_ONLY, scenario_stale_relay},
                {PLANT_OVERTAKING, ACKS_AND_LEASES, scenario_undisturbed_transfers},
                {PLANT_ANY_SHARD_ORDER, ACKS_AND_LEASES, scenario_undisturbed_transfers},
                {PLANT_EARLY_VOTE, ACKS_AND_LEASES, scenario_lost_lock},
                {PLANT_ANY_OWNER, ACKS_AND_LEASES, scenario_moving_accounts},
                {PLANT_READS_PASS_LOCKS, ACKS_AND_LEASES, scenario_hot_accounts},
                {PLANT_WRITES_PASS_LOCKS, ACKS_AND_LEASES, scenario_undisturbed_transfers},
                {PLANT_EARLY_COMMIT, ACKS_AND_LEASES, scenario_lost_commit_record},
                {PLANT_NO_RECOVERY, ACKS_AND_LEASES, scenario_lost_confirmation},
                {PLANT_EARLY_CONFIRMATION, ACKS_AND_LEASES, scenario_lost_apply},
                {PLANT_APPLIES_TWICE, ACKS_AND_LEASES, scenario_lost_confirmation},
                {PLANT_NO_INQUIRY, ACKS_AND_LEASES, scenario_lost_commit_record},
                {PLANT_DENIES_RUNNING, ACKS_AND_LEASES, scenario_slow_participant},
                {PLANT_EARLY_DENIAL, ACKS_AND_LEASES, scenario_returning_commit_record},
                {PLANT_COMMIT_IN_ANY_EPOCH, ACKS_ONLY, scenario_commit_at_deposed_primary},
                {PLANT_INQUIRY_IN_ANY_EPOCH, ACKS_ONLY, scenario_inquiry_at_deposed_primary},
                {PLANT_READER_LOCKS_NOTHING, ACKS_AND_LEASES, scenario_undisturbed_transfers},
                {PLANT_LOST_READ_LOCK, ACKS_AND_LEASES, scenario_expired_read_lock},
                {PLANT_WATCH_IGNORED, ACKS_AND_LEASES, scenario_undisturbed_transfers},
                {PLANT_NO_WAKE_UP, ACKS_AND_LEASES, scenario_blocked_during_handover},
                {PLANT_BORROWERS_BATCHED, ACKS_AND_LEASES, scenario_hot_accounts},
                {PLANT_RECORDS_NOT_REPLAYED, ACKS_AND_LEASES, scenario_lost_apply},
                {PLANT_RECORDS_NOT_SAVED, ACKS_AND_LEASES, scenario_lock_in_full_sync},
                {PLANT_MOVE_PASSES_LOCKS, ACKS_AND_LEASES, scenario_moving_accounts}};
    if (getenv("TORC_SIM_SEED")) skip();
    skip_if_sanitized();
    const char *only = getenv("TORC_SIM_PLANT");
    for (size_t i = 0; i < COUNT(bugs); i++) {
        if (only && atoi(only) != (int)bugs[i].plant) continue;
        planted = bugs[i].plant;
        if (seeds_find_failure(bugs[i].world, bugs[i].safeguards, PLANTED_SEEDS) == 0)
            fail_msg("TORC_SIM_PLANT=%d: the planted bug is not found", planted);
    }
    planted = PLANT_NONE;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dead_primary_is_replaced),
        cmocka_unit_test(a_primary_that_receives_nothing_is_replaced),
        cmocka_unit_test(resting_sentinels_replace_a_primary_as_fast),
        cmocka_unit_test(a_seed_replays_to_the_byte),
        cmocka_unit_test(random_faults_with_acks_and_leases),
        cmocka_unit_test(random_faults_with_leases_only),
        cmocka_unit_test(random_faults_with_acks_only),
        cmocka_unit_test(random_faults_while_slots_move),
        cmocka_unit_test(random_faults_during_transfers),
        cmocka_unit_test(a_crash_at_each_step_of_calls),
        cmocka_unit_test(scripts_that_want_each_others_keys),
        cmocka_unit_test(random_faults_with_a_standby_site),
        cmocka_unit_test(a_standby_takes_over),
        cmocka_unit_test(half_transfers_are_named),
        cmocka_unit_test(restart_during_failover),
        cmocka_unit_test(crash_together),
        cmocka_unit_test(minority),
        cmocka_unit_test(late_renewals),
        cmocka_unit_test(unknown_replica),
        cmocka_unit_test(more_acks),
        cmocka_unit_test(late_record),
        cmocka_unit_test(new_sentinels),
        cmocka_unit_test(long_turn),
        cmocka_unit_test(reused_address),
        cmocka_unit_test(rebuild_from_stale_replica),
        cmocka_unit_test(wiped_machine),
        cmocka_unit_test(move_during_rebuild),
        cmocka_unit_test(shutdown_while_loading),
        cmocka_unit_test(emptied_shard),
        cmocka_unit_test(isolated_former_owner),
        cmocka_unit_test(undisturbed_moves),
        cmocka_unit_test(late_ready),
        cmocka_unit_test(slow_commit),
        cmocka_unit_test(lost_copy),
        cmocka_unit_test(random_faults_with_relays),
        cmocka_unit_test(failing_relay),
        cmocka_unit_test(stale_relay),
        cmocka_unit_test(undisturbed_transfers),
        cmocka_unit_test(hot_accounts),
        cmocka_unit_test(moving_accounts),
        cmocka_unit_test(lost_lock),
        cmocka_unit_test(lost_apply),
        cmocka_unit_test(lost_commit_record),
        cmocka_unit_test(lost_confirmation),
        cmocka_unit_test(returning_commit_record),
        cmocka_unit_test(lock_in_full_sync),
        cmocka_unit_test(slow_participant),
        cmocka_unit_test(expired_read_lock),
        cmocka_unit_test(commit_at_deposed_primary),
        cmocka_unit_test(inquiry_at_deposed_primary),
        cmocka_unit_test(blocked_during_handover),
        cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
