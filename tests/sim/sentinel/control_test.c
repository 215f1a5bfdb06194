/* Scenarios and random faults for the controller, in a simulated deployment (deployment.h). TORC_SIM_SEED
 * replays one seed, TORC_SIM_SEEDS sets the number of seeds, and TORC_TEST_LOG=1 prints a trace. */
#include "sentinel/control/controller_int.h"
#include "sentinel/record/changes.h"
#include "tests/sim/sentinel/deployment.h"
#include "tests/sim/sentinel/planted.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#ifdef TORC_SANITIZED
#define SEEDS 30 /* a sanitized build is ten times slower */
#else
#define SEEDS 300
#endif
#define PLANTED_SEEDS 1000 /* a planted bug must show within this many seeds */

static void check_and_end(struct deployment *d, uint64_t seed) {
    if (d->violation[0]) fail_msg("TORC_SIM_SEED=%llu: %s", (unsigned long long)seed, d->violation);
    deployment_end(&d);
}

static void a_dead_primary_is_replaced(void **state) {
    int64_t worst_us = 0;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct deployment *d = deployment_begin(seed, 3, 2 + seed % 2, 0);
        int primary = deployment_primary(d);
        assert_true(primary >= 0);
        deployment_kill(d, 3 + (unsigned)primary);
        deployment_run(d, 2000000);
        if (d->longest_gap_us > worst_us) worst_us = d->longest_gap_us;
        assert_int_not_equal(deployment_primary(d), primary);
        assert_true(d->now_us - d->answered_us < 100000);
        check_and_end(d, seed);
    }
    print_message("longest time without an acknowledged write: %lld ms\n", (long long)worst_us / 1000);
    assert_true(worst_us < 500000);
}

static void repeated_failovers_do_not_slow_down(void **state) {
    struct deployment *d = deployment_begin(1, 3, 3, 0);
    for (int round = 0; round < 12; round++) {
        int primary = deployment_primary(d);
        assert_true(primary >= 0);
        deployment_kill(d, 3 + (unsigned)primary);
        deployment_run(d, 500000);
        deployment_start(d, 3 + (unsigned)primary);
        deployment_run(d, 400000);
    }
    assert_in_range(d->longest_gap_us, 0, 500000);
    check_and_end(d, 1);
}

static void a_wiped_sentinel_replaces_its_old_id(void **state) {
    struct deployment *d = deployment_begin(1, 3, 2, 0);
    char lost[RECORD_ID_LEN + 1];
    memcpy(lost, controller_id(d->sentinels[2].controller), sizeof(lost));
    deployment_kill(d, 2);
    deployment_wipe(d, 2);
    deployment_start(d, 2);
    deployment_run(d, 6000000);
    const struct record *r = controller_record(d->sentinels[0].controller);
    assert_int_equal(r->sentinel_count, 3);
    assert_null(record_sentinel(r, slice_of(lost)));
    assert_non_null(record_sentinel(r, slice_of(controller_id(d->sentinels[2].controller))));
    assert_string_equal(controller_membership_problem(d->sentinels[2].controller), "");
    /* The new id counts in the majority: with another sentinel down, a failover still succeeds. */
    deployment_kill(d, 1);
    deployment_kill(d, 3 + (unsigned)deployment_primary(d));
    deployment_run(d, 3000000);
    assert_true(d->now_us - d->answered_us < 100000);
    check_and_end(d, 1);
}

/* Either all disks are slow, or all but that of the sentinel that starts the failover. */
static void slow_disks_only_delay_a_failover(void **state) {
    int64_t worst_us = 0;
    for (uint64_t seed = 1; seed <= 24; seed++) {
        unsigned sentinels = seed % 4 < 2 ? 3 : 5;
        struct deployment *d = deployment_begin(seed, sentinels, 3, 0);
        for (unsigned i = seed % 2; i < sentinels; i++)
            d->sentinels[i].sync_us = (int64_t)(seed % 3 + 1) * 333000;
        deployment_kill(d, sentinels + (unsigned)deployment_primary(d));
        deployment_run(d, 12000000);
        if (d->longest_gap_us > worst_us) worst_us = d->longest_gap_us;
        assert_true(d->now_us - d->answered_us < 100000);
        check_and_end(d, seed);
    }
    print_message("longest time without an acknowledged write: %lld ms\n", (long long)worst_us / 1000);
}

static void a_surplus_sentinel_is_dropped_while_it_is_silent(void **state) {
    struct deployment *d = deployment_begin(1, 4, 2, 0);
    const struct record *r = controller_record(d->sentinels[0].controller);
    deployment_cut(d, 3, true);
    deployment_run(d, 6000000);
    assert_int_equal(r->sentinel_count, 3);
    deployment_cut(d, 3, false);
    deployment_run(d, 5000000);
    assert_int_equal(r->sentinel_count, 4);
    assert_string_equal(controller_membership_problem(d->sentinels[3].controller), "");
    check_and_end(d, 1);
}

static void a_handover_loses_no_write(void **state) {
    int64_t worst_us = 0;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct deployment *d = deployment_begin(seed, 3, 3, 0);
        struct buf why = {0};
        d->expects_no_loss = true;
        for (int round = 0; round < 10; round++) {
            int before = deployment_primary(d);
            bool ok = controller_failover(d->sentinels[round % 3].controller, "group", FAILOVER_PLANNED, NULL,
                                          d->now_us, &why);
            if (!ok) fail_msg("%s", buf_cstr(&why));
            deployment_run(d, 500000);
            assert_int_not_equal(deployment_primary(d), before);
        }
        if (d->longest_gap_us > worst_us) worst_us = d->longest_gap_us;
        check_and_end(d, seed);
    }
    print_message("longest time without an acknowledged write: %lld ms\n", (long long)worst_us / 1000);
    assert_true(worst_us < 200000);
}

static bool request_handover(struct deployment *d) {
    struct buf why = {0};
    bool accepted =
        controller_failover(d->sentinels[0].controller, "group", FAILOVER_PLANNED, NULL, d->now_us, &why);
    buf_deinit(&why);
    return accepted;
}

static bool tolerate_stalls(void *arg, struct record *r, struct buf *why) {
    return record_set(r, "group", "down-after-milliseconds", "10000", why);
}

static void changed(void *arg, const char *why_not) {
    assert_null(why_not);
}

/* Three sentinels and two servers, in which only a handover can move the primary. */
static struct deployment *begin_tolerant(uint64_t seed) {
    struct deployment *d = deployment_begin(seed, 3, 2, 0);
    d->expects_no_loss = true;
    controller_change(d->sentinels[0].controller, tolerate_stalls, changed, NULL, 1000000, d->now_us);
    deployment_run(d, 500000);
    return d;
}

/* The other sentinels have fenced, and must not confirm the primary before the two seconds are over. */
static void a_handover_waits_two_seconds_for_a_replica(void **state) {
    for (int64_t pause_us = 1700000; pause_us <= 2700000; pause_us += 1000000) {
        struct deployment *d = begin_tolerant(1);
        int before = deployment_primary(d);
        deployment_pause(d, 3 + (before == 0), pause_us);
        assert_true(request_handover(d));
        deployment_run(d, 4000000);
        assert_int_equal(deployment_primary(d) != before, pause_us < 2000000);
        check_and_end(d, 1);
    }
}

static void a_handover_outlasts_a_change_of_its_group(void **state) {
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct deployment *d = begin_tolerant(seed);
        int before = deployment_primary(d);
        deployment_pause(d, 3 + (before == 0), 300000);
        assert_true(request_handover(d));
        deployment_set_acks(d, seed % 3, 1);
        deployment_run(d, 1000000);
        assert_int_not_equal(deployment_primary(d), before);
        check_and_end(d, seed);
    }
}

/* Right after a promotion, the members' reports are still from the epoch before. */
static void handovers_follow_each_other_without_a_pause(void **state) {
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct deployment *d = deployment_begin(seed, 3, 3, 0);
        d->expects_no_loss = true;
        for (int64_t end_us = d->now_us + 3000000; d->now_us < end_us; deployment_run(d, 200))
            request_handover(d);
        deployment_run(d, 500000);
        assert_true(d->longest_gap_us < 200000);
        check_and_end(d, seed);
    }
}

static bool wait_as_usual(void *arg, struct record *r, struct buf *why) {
    return record_set(r, "group", "down-after-milliseconds", NULL, why);
}

static void short_pauses_cause_no_failover(void **state) {
    struct deployment *d = deployment_begin(3, 3, 2, 0);
    controller_change(d->sentinels[0].controller, wait_as_usual, changed, d, 5000000, d->now_us);
    deployment_run(d, 500000);
    int primary = deployment_primary(d);
    for (int i = 0; i < 120; i++) { /* a minute */
        deployment_pause(d, 3 + (unsigned)primary, i % 2 ? 200000 : 280000);
        deployment_run(d, 500000 + (int64_t)rng_below(&d->rng, 1000));
        assert_int_equal(deployment_primary(d), primary);
    }
    assert_int_equal(d->servers[primary].epoch, 1);
    check_and_end(d, 3);
}

/* Acks rises from 1 to 2 while two of three replicas are paused, so only the third has the acknowledged
 * writes. Then that replica and the primary die. */
static struct deployment *ask_for_more(enum plant plant) {
    struct deployment *d = deployment_begin(4, 3, 4, 1);
    d->synced = true;
    planted = plant;
    deployment_pause(d, 5, 3000000);
    deployment_pause(d, 6, 3000000);
    deployment_run(d, 500000);
    deployment_set_acks(d, 0, 2);
    deployment_run(d, 1000000);
    deployment_kill(d, 3);
    deployment_kill(d, 4);
    deployment_run(d, 6000000);
    planted = PLANT_NONE;
    return d;
}

static void pending_acks_do_not_shrink_the_fence_quorum(void **state) {
    struct deployment *d = ask_for_more(PLANT_NONE);
    assert_int_equal(deployment_primary(d), -1); /* only a forced failover could proceed */
    deployment_start(d, 4);
    deployment_run(d, 3000000);
    assert_true(deployment_primary(d) >= 0);
    check_and_end(d, 4);
    d = ask_for_more(PLANT_EARLY_RULES);
    assert_true(deployment_primary(d) >= 0); /* promoted without the acknowledged writes */
    deployment_start(d, 4);
    deployment_run(d, 3000000);
    assert_true(d->violation[0] != 0);
    deployment_end(&d);
}

static bool ask_for_majority(void *arg, struct record *r, struct buf *why) {
    return record_set(r, "group", "quorum", "3", why);
}

static bool remove_two(void *arg, struct record *r, struct buf *why) {
    const struct deployment *d = arg;
    return record_remove_sentinel(r, controller_id(d->sentinels[2].controller), why) &&
           record_remove_sentinel(r, controller_id(d->sentinels[3].controller), why);
}

/* Three of five sentinels can reach the primary, and its replicas cannot. Two of those three are then
 * removed, which gives the majority to sentinels that have long seen the primary as down. */
static struct deployment *lose_majority(uint64_t seed, enum plant plant) {
    struct deployment *d = deployment_begin(seed, 5, 3, 0);
    const unsigned primary = 5, cut_off[] = {0, 1, 6, 7};
    planted = plant;
    controller_change(d->sentinels[0].controller, ask_for_majority, changed, d, 5000000, d->now_us);
    deployment_run(d, 500000);
    for (unsigned i = 0; i < 4; i++)
        d->cut[primary][cut_off[i]] = d->cut[cut_off[i]][primary] = true;
    deployment_run(d, 1000000);
    assert_int_equal(deployment_primary(d), 0);
    controller_change(d->sentinels[0].controller, remove_two, changed, d, 5000000, d->now_us);
    d->cut[primary][4] = d->cut[4][primary] = true;
    deployment_run(d, 3000000);
    assert_int_not_equal(deployment_primary(d), 0);
    deployment_cut(d, primary, false);
    deployment_run(d, 1000000);
    planted = PLANT_NONE;
    return d;
}

static void new_sentinels_wait_for_old_leases(void **state) {
    for (uint64_t seed = 1; seed <= 5; seed++)
        check_and_end(lose_majority(seed, PLANT_NONE), seed);
    struct deployment *d = lose_majority(1, PLANT_IGNORES_OLD_LEASES);
    assert_true(d->violation[0] != 0);
    deployment_end(&d);
}

static bool ask_for_one(void *arg, struct record *r, struct buf *why) {
    return record_set(r, "group", "quorum", "1", why);
}

/* One sentinel is partitioned with the replicas while the other two renew the primary's lease. Then those
 * two change sides. */
static struct deployment *change_sides(uint64_t seed, enum plant plant) {
    struct deployment *d = deployment_begin(seed, 3, 3, 0);
    const unsigned primary = 3, here[] = {0, 4, 5}, there[] = {1, 2, primary};
    planted = plant;
    controller_change(d->sentinels[0].controller, ask_for_one, changed, d, 5000000, d->now_us);
    deployment_run(d, 500000);
    for (unsigned i = 0; i < 3; i++)
        for (unsigned k = 0; k < 3; k++)
            d->cut[here[i]][there[k]] = d->cut[there[k]][here[i]] = true;
    deployment_run(d, 600000);
    deployment_cut(d, 1, false);
    deployment_cut(d, 2, false);
    deployment_cut(d, primary, true);
    deployment_run(d, 3000000);
    assert_int_not_equal(deployment_primary(d), 0);
    planted = PLANT_NONE;
    return d;
}

static void a_minority_cannot_end_a_lease(void **state) {
    for (uint64_t seed = 1; seed <= 5; seed++)
        check_and_end(change_sides(seed, PLANT_NONE), seed);
    struct deployment *d = change_sides(1, PLANT_FEW_SENTINELS);
    assert_true(d->violation[0] != 0);
    deployment_end(&d);
}

static const struct record_group *group_at(const struct deployment *d, unsigned sentinel) {
    return record_group(controller_record(d->sentinels[sentinel].controller), SLICE("group"));
}

static bool is_serving(const struct deployment *d) {
    return d->now_us - d->answered_us < 100000;
}

static void assert_violated_and_end(struct deployment *d) {
    assert_true(d->violation[0] != 0);
    deployment_end(&d);
}

static bool wait_long(void *arg, struct record *r, struct buf *why) {
    return record_set(r, "group", "down-after-milliseconds", "10000", why);
}

/* The only replica stops, and later the primary. The replica is back first. */
static struct deployment *return_stale(enum plant plant) {
    struct deployment *d = deployment_begin(1, 3, 2, 0);
    d->synced = d->expects_no_loss = true;
    planted = plant;
    controller_change(d->sentinels[0].controller, wait_long, changed, d, 5000000, d->now_us);
    deployment_kill(d, 4);
    deployment_run(d, 1000000);
    deployment_kill(d, 3);
    deployment_start(d, 4);
    deployment_run(d, 8000000);
    planted = PLANT_NONE;
    return d;
}

static void a_stale_replica_waits_for_a_rebooting_primary(void **state) {
    struct deployment *d = return_stale(PLANT_NONE);
    assert_int_equal(deployment_primary(d), -1);
    deployment_start(d, 3);
    deployment_run(d, 1000000);
    assert_int_equal(deployment_primary(d), 0);
    check_and_end(d, 1);
    d = return_stale(PLANT_NONE); /* but no longer than down-after-milliseconds */
    d->expects_no_loss = false;
    deployment_run(d, 3000000);
    assert_int_equal(deployment_primary(d), 1);
    check_and_end(d, 1);
    assert_violated_and_end(return_stale(PLANT_STALE_IS_CURRENT));
}

/* The first sentinel promotes the restarted primary, which the other two reach only afterwards. */
static void a_promotion_outdates_the_votes_against_its_primary(void **state) {
    struct deployment *d = return_stale(PLANT_NONE);
    uint64_t epoch = group_at(d, 0)->epoch;
    d->cut[3][1] = d->cut[3][2] = true;
    deployment_start(d, 3);
    for (unsigned ms = 0; ms < 1000 && group_at(d, 0)->epoch == epoch; ms++)
        deployment_run(d, 1000);
    deployment_run(d, 200000);
    assert_false(controller_is_odown(d->sentinels[1].controller, "group"));
    deployment_cut(d, 3, false);
    deployment_run(d, 3000000);
    assert_int_equal(group_at(d, 0)->epoch, epoch + 1);
    assert_true(is_serving(d));
    check_and_end(d, 1);
}

/* Both replicas die between the choice of the new primary and the storing of its promotion. */
static void a_promotion_keeps_the_votes_against_a_run_that_has_ended(void **state) {
    struct deployment *d = deployment_begin(1, 3, 3, 0);
    uint64_t epoch = group_at(d, 0)->epoch;
    for (unsigned i = 0; i < d->sentinel_count; i++)
        d->sentinels[i].sync_us = 100000;
    deployment_kill(d, 3);
    deployment_run(d, 500000);
    assert_int_equal(group_at(d, 0)->epoch, epoch);
    deployment_kill(d, 4);
    deployment_kill(d, 5);
    for (unsigned ms = 0; ms < 2000 && group_at(d, 0)->epoch == epoch; ms++)
        deployment_run(d, 1000);
    assert_int_equal(group_at(d, 0)->epoch, epoch + 1);
    deployment_run(d, 200000);
    assert_true(controller_is_odown(d->sentinels[0].controller, "group"));
    check_and_end(d, 1);
}

static void a_linked_replica_does_not_wait(void **state) {
    struct deployment *d = deployment_begin(1, 3, 2, 0);
    controller_change(d->sentinels[0].controller, wait_long, changed, d, 5000000, d->now_us);
    deployment_run(d, 500000);
    deployment_kill(d, 3);
    deployment_run(d, 600000);
    assert_true(is_serving(d));
    check_and_end(d, 1);
}

/* Only one replica has the promised writes. It stalls while the primary dies and all sentinels restart. */
static struct deployment *stall_promised_copy(enum plant plant) {
    struct deployment *d = deployment_begin(2, 3, 3, 0);
    d->synced = true;
    d->promised = 1;
    planted = plant;
    deployment_kill(d, 5);
    deployment_run(d, 2000000);
    deployment_pause(d, 4, 3000000);
    deployment_kill(d, 3);
    for (unsigned i = 0; i < 3; i++) {
        deployment_kill(d, i);
        deployment_start(d, i);
    }
    deployment_start(d, 5);
    deployment_run(d, 6000000);
    assert_true(is_serving(d));
    planted = PLANT_NONE;
    return d;
}

static void a_promise_binds_the_failover(void **state) {
    struct deployment *d = stall_promised_copy(PLANT_NONE);
    assert_int_equal(record_election_acks(group_at(d, 0)), 1);
    d->promised = 0;
    deployment_run(d, 1000000);
    assert_int_equal(record_election_acks(group_at(d, 0)), 0);
    check_and_end(d, 2);
    assert_violated_and_end(stall_promised_copy(PLANT_IGNORES_PROMISES));
}

static void the_best_copy_leads_when_all_are_back(void **state) {
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct deployment *d = deployment_begin(seed, 3, 3, 1);
        d->synced = false;
        for (unsigned node = 0; node < 6; node++)
            deployment_kill(d, node);
        for (unsigned i = 0; i < 6; i++) {
            assert_int_equal(deployment_primary(d), -1);
            deployment_start(d, (unsigned)(seed + (seed % 2 ? i : 5 * i)) % 6);
            deployment_run(d, i < 4 ? 1000000 : 0);
        }
        deployment_run(d, 3000000);
        assert_true(is_serving(d));
        assert_non_null(record_setting(group_at(d, 0), RECORD_POSSIBLE_LOSS));
        check_and_end(d, seed);
    }
}

/* All servers crash, and those in the bitmap `wiped` return without their disks. */
static struct deployment *return_wiped(unsigned wiped, enum plant plant) {
    struct deployment *d = deployment_begin(1, 3, 3, 1);
    d->synced = false;
    planted = plant;
    for (unsigned i = 0; i < 3; i++)
        deployment_kill(d, 3 + i);
    deployment_run(d, 1000000);
    for (unsigned i = 0; i < 3; i++) {
        if (wiped >> i & 1) {
            record_deinit(&d->servers[i].record);
            d->servers[i].fence_epoch = d->servers[i].len = 0;
        }
        deployment_start(d, 3 + i);
    }
    deployment_run(d, 8000000);
    planted = PLANT_NONE;
    return d;
}

static void no_more_disks_than_acks_may_be_lost(void **state) {
    for (unsigned wiped = 1; wiped < 8; wiped++) {
        struct deployment *d = return_wiped(wiped, PLANT_NONE);
        assert_int_equal(is_serving(d), __builtin_popcount(wiped) == 1);
        check_and_end(d, 1);
    }
    struct deployment *d = return_wiped(6, PLANT_EMPTY_IS_BACK);
    assert_true(deployment_primary(d) >= 0);
    deployment_end(&d);
}

/* A cut-off primary writes more than its successor does. It returns when that successor has died. */
static struct deployment *return_with_longer_stream(enum plant plant) {
    struct deployment *d = deployment_begin(1, 3, 3, 1);
    d->synced = true;
    planted = plant;
    deployment_cut(d, 3, true);
    deployment_run(d, 250000);
    d->quiet = true;
    deployment_run(d, 2000000);
    d->quiet = false;
    deployment_run(d, 60000);
    deployment_kill(d, 3 + (unsigned)deployment_primary(d));
    deployment_kill(d, 3);
    deployment_cut(d, 3, false);
    deployment_start(d, 3);
    deployment_run(d, 4000000);
    assert_true(is_serving(d));
    planted = PLANT_NONE;
    return d;
}

static void a_later_epoch_beats_a_longer_stream(void **state) {
    check_and_end(return_with_longer_stream(PLANT_NONE), 1);
    assert_violated_and_end(return_with_longer_stream(PLANT_OFFSET_FIRST));
}

static void a_forced_failover_moves_a_hung_primary(void **state) {
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct deployment *d = deployment_begin(seed, 3, 3, (unsigned)(seed % 2));
        struct buf why = {0};
        d->servers[0].hung = true;
        deployment_run(d, 1000000);
        assert_true(controller_failover(d->sentinels[seed % 3].controller, "group", FAILOVER_FORCED, NULL,
                                        d->now_us, &why));
        deployment_run(d, 1500000);
        assert_true(deployment_primary(d) > 0 && is_serving(d));
        assert_null(record_setting(group_at(d, 0), RECORD_POSSIBLE_LOSS));
        check_and_end(d, seed);
    }
}

static void repeated_stalls_cause_one_failover(void **state) {
    struct deployment *d = deployment_begin(3, 3, 3, 0);
    struct controller *first = d->sentinels[0].controller;
    controller_change(first, wait_as_usual, changed, d, 5000000, d->now_us);
    for (int i = 0; i < 15; i++) {
        deployment_run(d, 1000000 + (int64_t)rng_below(&d->rng, 100000));
        deployment_pause(d, 3 + (unsigned)deployment_primary(d), 450000);
    }
    deployment_run(d, 1000000);
    assert_int_equal(group_at(d, 0)->epoch, 2);
    assert_in_range(controller_extra_down_after_us(first, "group"), 300000, 700000);
    /* A dead process is still replaced at once. */
    d->longest_gap_us = 0;
    deployment_kill(d, 3 + (unsigned)deployment_primary(d));
    deployment_run(d, 1000000);
    assert_true(is_serving(d) && d->longest_gap_us < 500000);
    d->quiet = true;
    deployment_run(d, 310000000);
    assert_int_equal(controller_extra_down_after_us(first, "group"), 0);
    check_and_end(d, 3);
}

/* Each primary stays silent until it has been replaced, so waiting longer never helps. */
static void useless_extra_time_is_withdrawn(void **state) {
    struct deployment *d = deployment_begin(3, 3, 3, 0);
    unsigned slow = 0;
    for (int round = 0; round < 20; round++) {
        int primary = deployment_primary(d);
        int64_t began_us = d->now_us;
        deployment_cut(d, 3 + (unsigned)primary, true);
        for (int i = 0; i < 100 && deployment_primary(d) == primary; i++)
            deployment_run(d, 50000);
        deployment_cut(d, 3 + (unsigned)primary, false);
        assert_in_range(d->now_us - began_us, 0, 1200000);
        slow += d->now_us - began_us > 600000;
        deployment_run(d, 1500000);
    }
    assert_in_range(slow, 1, 4);
    check_and_end(d, 3);
}

static bool add_second_group(void *arg, struct record *r, struct buf *why) {
    return record_add_group(r, "second", "9999999999999999999999999999999999999999", "10.0.0.2", 7000, why);
}

static void a_fence_for_a_new_group_survives_a_restart(void **state) {
    struct deployment *d = deployment_begin(1, 3, 2, 0);
    controller_change(d->sentinels[0].controller, add_second_group, changed, d, 5000000, d->now_us);
    while (watch_group(d->sentinels[1].controller, "second") == NULL)
        deployment_run(d, 1000);
    controller_receive(d->sentinels[1].controller, controller_id(d->sentinels[0].controller),
                       SLICE("refuse second 2"), d->now_us);
    deployment_run(d, 10000);
    deployment_kill(d, 1);
    deployment_start(d, 1);
    const struct watched_group *w = watch_group(d->sentinels[1].controller, "second");
    assert_non_null(w);
    assert_int_equal(w->fence_epoch, 2);
    check_and_end(d, 1);
}

static struct deployment *run_with_faults(uint64_t seed, enum plant plant) {
    struct deployment *d = deployment_begin(seed, 3, 3 + seed % 4 / 3, (unsigned)(seed % 2));
    d->wipes = seed % 3 == 0;
    planted = plant;
    deployment_inject_faults(d, 40);
    planted = PLANT_NONE;
    return d;
}

static void random_faults_lose_no_write(void **state) {
    const char *one = getenv("TORC_SIM_SEED"), *many = getenv("TORC_SIM_SEEDS");
    uint64_t seeds = many ? strtoull(many, NULL, 10) : SEEDS;
    if (one) check_and_end(run_with_faults(strtoull(one, NULL, 10), PLANT_NONE), strtoull(one, NULL, 10));
    for (uint64_t seed = 1; one == NULL && seed <= seeds; seed++)
        check_and_end(run_with_faults(seed, PLANT_NONE), seed);
}

/* A planted bug may cause a crash, so each is tried in a child process. */
static bool is_found(enum plant plant) {
    fflush(stdout);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        if (!freopen("/dev/null", "w", stderr) || !freopen("/dev/null", "w", stdout)) _exit(0);
        for (uint64_t seed = 1; seed <= PLANTED_SEEDS; seed++) {
            struct deployment *d = run_with_faults(seed, plant);
            if (d->violation[0]) _exit(1);
            deployment_end(&d);
        }
        _exit(0);
    }
    int status = 0;
    assert_int_equal(waitpid(child, &status, 0), child);
    return status != 0;
}

static void planted_bugs_are_found(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    static const enum plant needed[] = {PLANT_RENEWS_FENCED, PLANT_SHORT_LEASE, PLANT_FEW_REPLICAS,
                                        PLANT_BROKEN_PRIMARY, PLANT_OTHER_GROUP};
    for (size_t i = 0; i < sizeof(needed) / sizeof(*needed); i++)
        if (!is_found(needed[i])) fail_msg("plant %d is not found", needed[i]);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dead_primary_is_replaced),
        cmocka_unit_test(repeated_failovers_do_not_slow_down),
        cmocka_unit_test(a_handover_loses_no_write),
        cmocka_unit_test(a_handover_waits_two_seconds_for_a_replica),
        cmocka_unit_test(a_handover_outlasts_a_change_of_its_group),
        cmocka_unit_test(handovers_follow_each_other_without_a_pause),
        cmocka_unit_test(slow_disks_only_delay_a_failover),
        cmocka_unit_test(a_surplus_sentinel_is_dropped_while_it_is_silent),
        cmocka_unit_test(a_wiped_sentinel_replaces_its_old_id),
        cmocka_unit_test(short_pauses_cause_no_failover),
        cmocka_unit_test(pending_acks_do_not_shrink_the_fence_quorum),
        cmocka_unit_test(new_sentinels_wait_for_old_leases),
        cmocka_unit_test(a_minority_cannot_end_a_lease),
        cmocka_unit_test(a_stale_replica_waits_for_a_rebooting_primary),
        cmocka_unit_test(a_promotion_outdates_the_votes_against_its_primary),
        cmocka_unit_test(a_promotion_keeps_the_votes_against_a_run_that_has_ended),
        cmocka_unit_test(a_linked_replica_does_not_wait),
        cmocka_unit_test(a_promise_binds_the_failover),
        cmocka_unit_test(the_best_copy_leads_when_all_are_back),
        cmocka_unit_test(no_more_disks_than_acks_may_be_lost),
        cmocka_unit_test(a_later_epoch_beats_a_longer_stream),
        cmocka_unit_test(a_forced_failover_moves_a_hung_primary),
        cmocka_unit_test(repeated_stalls_cause_one_failover),
        cmocka_unit_test(useless_extra_time_is_withdrawn),
        cmocka_unit_test(a_fence_for_a_new_group_survives_a_restart),
        cmocka_unit_test(random_faults_lose_no_write),
        cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
