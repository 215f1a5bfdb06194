/* Checks rebuilds of the register against every order of events in small models (rebuild_world.h), and checks
 * that the removal of each rule is found. */
#include "tests/sim/sentinel/planted.h"
#include "tests/sim/sentinel/rebuild_world.h"
#include "tests/unit/support/test.h"
#include <stdlib.h>

static const struct rebuild_bounds rivals = {.members = 3, .rebuilds = 2},
                                   old_register = {.members = 3, .failovers = 2, .rebuilds = 1},
                                   newcomers = {.members = 2, .newcomers = 2, .failovers = 1, .rebuilds = 1},
                                   empty = {.members = 3, .failovers = 2, .rebuilds = 1, .empty = true},
                                   image = {.members = 3, .failovers = 1, .rebuilds = 1, .image = true};

static void holds(const struct rebuild_bounds *bounds) {
#ifdef TORC_SANITIZED
    skip();
#endif
    struct explore_result result = rebuild_world_explore(bounds, true);
    print_message("%llu states\n", (unsigned long long)result.states);
    if (result.violation) fail_msg("%s", result.violation);
    assert_true(result.exhaustive);
}

/* For models with around a million states, which a quick run with few seeds leaves out. */
static void holds_in_a_long_run(const struct rebuild_bounds *bounds) {
    const char *seeds = getenv("TORC_SIM_SEEDS");
    if (seeds && strtoull(seeds, NULL, 10) < 4) skip();
    holds(bounds);
}

static void two_rival_rebuilds_lose_no_write(void **state) {
    holds(&rivals);
}

static void the_old_register_may_keep_failing_over(void **state) {
    holds_in_a_long_run(&old_register);
}

static void the_old_register_may_add_members(void **state) {
    holds_in_a_long_run(&newcomers);
}

static void an_empty_server_may_answer_for_a_member(void **state) {
    holds_in_a_long_run(&empty);
}

static void a_server_may_return_with_an_old_disk_image(void **state) {
    holds(&image);
}

/* PLANT_LINKS_ACROSS has no row. Once every server has promised, the epochs alone keep generations apart, so
 * the model loses no write without that rule. It guards forced rebuilds, and tests/failover/test_recovery.py
 * tests it. */
static const struct {
    enum plant plant;
    const struct rebuild_bounds *bounds;
} needed[] = {
    {PLANT_ANY_GENERATION, &rivals},      {PLANT_OBEYS_LOWER, &old_register},
    {PLANT_LINKS_UNNAMED, &newcomers},    {PLANT_LINKS_UNCONFIRMED, &image},
    {PLANT_OLDER_RECORD, &newcomers},     {PLANT_EMPTY_COUNTS, &empty},
    {PLANT_SOME_PROMISED, &old_register}, {PLANT_EPOCH_RESTARTS, &old_register},
    {PLANT_PRIMARY_CONTINUES, &image},    {PLANT_QUORUM_AFTER_REBUILD, &image},
};

static void planted_bugs_are_found(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    unsigned missed = 0;
    for (size_t i = 0; i < sizeof(needed) / sizeof(*needed); i++) {
        planted = needed[i].plant;
        bool found = rebuild_world_explore(needed[i].bounds, false).violation != NULL;
        planted = PLANT_NONE;
        if (!found) print_message("the plant in row %zu is not found\n", i);
        missed += !found;
    }
    assert_int_equal(missed, 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_rival_rebuilds_lose_no_write),
        cmocka_unit_test(the_old_register_may_keep_failing_over),
        cmocka_unit_test(the_old_register_may_add_members),
        cmocka_unit_test(an_empty_server_may_answer_for_a_member),
        cmocka_unit_test(a_server_may_return_with_an_old_disk_image),
        cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
