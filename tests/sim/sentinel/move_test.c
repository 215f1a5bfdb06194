/* Checks a slot move against every order of events in small models (move_world.h), and checks that the
 * removal of each rule is found. */
#include "tests/sim/sentinel/move_world.h"
#include "tests/sim/sentinel/planted.h"
#include "tests/unit/support/test.h"
#include <stdlib.h>

static const struct move_bounds one_fault = {.writes = 1, .faults = 1, .rebuilds = true},
                                two_writes = {.writes = 2, .faults = 1, .rebuilds = true},
                                no_acks = {.writes = 1, .faults = 1, .no_acks = true},
                                two_faults = {.writes = 1, .faults = 2, .rebuilds = true},
                                two_faults_no_acks = {.writes = 1, .faults = 2, .no_acks = true};

static void holds(const struct move_bounds *bounds) {
#ifdef TORC_SANITIZED
    skip();
#endif
    struct explore_result result = move_world_explore(bounds, true);
    print_message("%llu states\n", (unsigned long long)result.states);
    if (result.violation) fail_msg("%s", result.violation);
    assert_true(result.exhaustive);
}

/* For models that a quick run with few seeds leaves out. */
static void holds_in_a_long_run(const struct move_bounds *bounds) {
    const char *seeds = getenv("TORC_SIM_SEEDS");
    if (seeds && strtoull(seeds, NULL, 10) < 4) skip();
    holds(bounds);
}

static void a_move_survives_any_fault(void **state) {
    holds(&one_fault);
}

static void a_move_without_acks_survives_any_fault(void **state) {
    holds(&no_acks);
}

static void a_move_with_two_writes_survives_any_fault(void **state) {
    holds_in_a_long_run(&two_writes);
}

/* Six million states, so only the soak runs it. */
static void a_move_survives_any_two_faults(void **state) {
    const char *seeds = getenv("TORC_SIM_SEEDS");
    if (seeds == NULL || strtoull(seeds, NULL, 10) < 1000) skip();
    holds(&two_faults);
}

static void a_move_without_acks_survives_any_two_faults(void **state) {
    holds_in_a_long_run(&two_faults_no_acks);
}

static const struct {
    enum plant plant;
    const struct move_bounds *bounds;
} needed[] = {
    {PLANT_ACTS_UNSTORED, &one_fault}, {PLANT_THAWS_EARLY, &one_fault},  {PLANT_ANY_OFFSET, &one_fault},
    {PLANT_ANY_DIGEST, &one_fault},    {PLANT_EARLY_REPORT, &one_fault}, {PLANT_ANY_EPOCHS, &one_fault},
    {PLANT_LATE_ABORT, &one_fault},    {PLANT_STALE_REPORT, &no_acks},   {PLANT_PARTIAL_COPY, &no_acks},
    {PLANT_FETCHES_TWICE, &one_fault}, {PLANT_EARLY_DROP, &no_acks},
};

static void planted_bugs_are_found(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    unsigned missed = 0;
    for (size_t i = 0; i < sizeof(needed) / sizeof(*needed); i++) {
        planted = needed[i].plant;
        const char *found = move_world_explore(needed[i].bounds, false).violation;
        planted = PLANT_NONE;
        print_message("row %zu: %s\n", i, found ? found : "NOT FOUND");
        missed += found == NULL;
    }
    assert_int_equal(missed, 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_move_survives_any_fault),
        cmocka_unit_test(a_move_without_acks_survives_any_fault),
        cmocka_unit_test(a_move_with_two_writes_survives_any_fault),
        cmocka_unit_test(a_move_survives_any_two_faults),
        cmocka_unit_test(a_move_without_acks_survives_any_two_faults),
        cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
