/* Real servers and sentinels in simulated worlds (world.h). TORC_SIM_SEED replays one, TORC_SIM_SEEDS runs so
 * many, TORC_TEST_LOG=1 shows their logs. */
#include "tests/sim/failover/planted.h"
#include "tests/sim/failover/stories.h"
#include "tests/sim/failover/world.h"
#include "tests/unit/support/test.h"
#include <stdlib.h>

#ifdef TORC_SANITIZED
#define SEEDS 1 /* a sanitized build is ten times slower */
#else
#define SEEDS 4
#endif

#define PLANTED_SEEDS 60 /* within so many worlds a bug must show */

static void a_dead_primary_is_replaced(void **state) {
    char failure[FAILURE_MAX];
    struct world *w = world_begin(1, PROMISE_ONE_PRIMARY);
    int primary = world_primary(w);
    if (w->failure[0] == 0) {
        world_stop(w, primary, END_KILLED);
        world_run(w, 2000000);
        assert_int_not_equal(world_primary(w), primary);
        print_message("nobody was answered for %lld ms\n", (long long)w->longest_gap_us / 1000);
        assert_true(w->longest_gap_us < 1000000);
    }
    world_end(w, failure);
    assert_string_equal(failure, "");
}

/* It is heard at first, and hears nobody but its clients. */
static void a_deaf_primary_is_replaced(void **state) {
    char failure[FAILURE_MAX];
    struct world *w = world_begin(1, PROMISE_ONE_PRIMARY);
    int primary = world_primary(w);
    for (unsigned place = 1; place <= PLACES && w->failure[0] == 0; place++)
        if (place != PLACE_CLIENTS && place != w->machines[primary].place)
            sim_link_cut(w->sim, place, w->machines[primary].place, true);
    world_run(w, 5000000);
    print_message("nobody was answered for %lld ms\n", (long long)w->longest_gap_us / 1000);
    assert_int_not_equal(world_primary(w), primary);
    assert_true(w->longest_gap_us < 1500000);
    world_end(w, failure);
    assert_string_equal(failure, "");
}

/* What is noted: an operator was needed though servers sync first. Else two that crash together can prove
 * nothing. */
static void live(uint64_t seed, int promise, struct world_result *result) {
    struct world *w = world_begin(seed, (enum world_promise)promise);
    world_suffer(w, 12);
    result->noted = w->forced && w->synced;
    world_end(w, result->failure);
}

static uint64_t trace_of(uint64_t seed) {
    char failure[FAILURE_MAX];
    struct world *w = world_begin(seed, PROMISE_ALL);
    world_suffer(w, 6);
    uint64_t trace = sim_trace(w->sim);
    world_end(w, failure);
    return trace;
}

static void a_seed_replays_to_the_byte(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    uint64_t first = trace_of(1);
    assert_true(trace_of(1) == first);
    assert_true(trace_of(2) != first);
}

static void nothing_is_lost(void **state) {
    uint64_t count, forced = seeds_run(live, PROMISE_ALL, SEEDS, &count);
    if (forced)
        print_message("an operator was needed in %llu of %llu worlds\n", (unsigned long long)forced,
                      (unsigned long long)count);
    assert_true(forced <= 1 + count / 20);
}

static void one_answers_at_a_time(void **state) {
    seeds_run(live, PROMISE_ONE_PRIMARY, SEEDS, NULL);
}

static void clocks_keep_no_write(void **state) {
    seeds_run(live, PROMISE_WRITES, SEEDS, NULL);
}

static void stories_end_well(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    seeds_run_scenario(story_restart_between, PROMISE_WRITES);
    seeds_run_scenario(story_crash_together, PROMISE_ALL);
    seeds_run_scenario(story_minority, PROMISE_ALL);
    seeds_run_scenario(story_late_renewals, PROMISE_ALL);
    seeds_run_scenario(story_stranger, PROMISE_ALL);
    seeds_run_scenario(story_ask_for_more, PROMISE_ALL);
    seeds_run_scenario(story_late_record, PROMISE_WRITES);
    seeds_run_scenario(story_new_sentinels, PROMISE_ONE_PRIMARY);
    seeds_run_scenario(story_long_turn, PROMISE_ONE_PRIMARY);
}

static void planted_bugs_are_found(void **state) {
    static const struct {
        enum plant plant;
        enum world_promise promise;
        seeds_world world;
    } bugs[] = {{PLANT_ANY_RUN, PROMISE_ALL, live},
                {PLANT_NO_LEASE, PROMISE_ALL, live},
                {PLANT_LINKED_REPLICAS, PROMISE_ALL, live},
                {PLANT_FORGOTTEN_REFUSAL, PROMISE_WRITES, story_restart_between},
                {PLANT_REFUSED_LINK, PROMISE_WRITES, story_restart_between},
                {PLANT_NO_FIRST_ENTRY, PROMISE_WRITES, live},
                {PLANT_NO_ACKS, PROMISE_WRITES, live},
                {PLANT_ANY_REPLICA, PROMISE_ALL, story_stranger},
                {PLANT_SATISFIED, PROMISE_ALL, story_ask_for_more},
                {PLANT_OLD_RECORD, PROMISE_WRITES, story_late_record},
                {PLANT_WHOLE, PROMISE_ALL, story_crash_together},
                {PLANT_ONE_SENTINEL, PROMISE_ALL, story_minority},
                {PLANT_LATE_RENEWAL, PROMISE_ALL, story_late_renewals},
                {PLANT_ANY_NUMBER, PROMISE_ONE_PRIMARY, story_new_sentinels},
                {PLANT_LONG_TURN, PROMISE_ONE_PRIMARY, story_long_turn}};
    if (getenv("TORC_SIM_SEED")) skip();
#ifdef TORC_SANITIZED
    skip();
#endif
    const char *only = getenv("TORC_SIM_PLANT");
    for (size_t i = 0; i < sizeof(bugs) / sizeof(*bugs); i++) {
        if (only && atoi(only) != (int)bugs[i].plant) continue;
        planted = bugs[i].plant;
        if (seeds_find_failure(bugs[i].world, bugs[i].promise, PLANTED_SEEDS) == 0)
            fail_msg("plant %d is not found", planted);
    }
    planted = PLANT_NONE;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dead_primary_is_replaced), cmocka_unit_test(a_deaf_primary_is_replaced),
        cmocka_unit_test(a_seed_replays_to_the_byte), cmocka_unit_test(nothing_is_lost),
        cmocka_unit_test(one_answers_at_a_time),      cmocka_unit_test(clocks_keep_no_write),
        cmocka_unit_test(stories_end_well),           cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
