/* Checks the move of a pin's keys against every order of events in small models (pin_world.h), and checks
 * that the removal of each rule is found. */
#include "tests/sim/sentinel/pin_world.h"
#include "tests/sim/sentinel/planted.h"
#include "tests/unit/support/test.h"
#include <stdlib.h>

static const struct pin_bounds journals = {.writes = 1, .faults = 1},
                               snapshots = {.writes = 1, .faults = 1, .snapshots = true},
                               locked = {.faults = 1, .has_lock = true};

static void holds(const struct pin_bounds *bounds) {
#ifdef TORC_SANITIZED
    skip();
#endif
    struct explore_result result = pin_world_explore(bounds, true);
    print_message("%llu states\n", (unsigned long long)result.states);
    if (result.violation) fail_msg("%s", result.violation);
    assert_true(result.exhaustive);
}

static void a_pin_survives_any_fault(void **state) {
    holds(&journals);
}

static void a_pin_with_snapshots_survives_any_fault(void **state) {
    const char *seeds = getenv("TORC_SIM_SEEDS");
    if (seeds && strtoull(seeds, NULL, 10) < 4) skip(); /* a quick run leaves it out */
    holds(&snapshots);
}

static void a_pin_behind_a_lock_survives_any_fault(void **state) {
    holds(&locked);
}

static const struct {
    enum plant plant;
    const struct pin_bounds *bounds;
} needed[] = {
    {PLANT_PIN_RELEASES_EARLY, &journals}, {PLANT_PIN_IGNORES_LOCKS, &locked},
    {PLANT_PIN_PARTIAL_COPY, &snapshots},  {PLANT_PIN_ACTS_UNSTORED, &journals},
    {PLANT_PIN_EARLY_REPORT, &snapshots},  {PLANT_PIN_ANY_REPORT, &journals},
    {PLANT_PIN_ANY_LAYOUT, &journals},     {PLANT_PIN_LATE_ABORT, &journals},
    {PLANT_PIN_EARLY_END, &snapshots},     {PLANT_PIN_EARLY_DROP, &journals},
};

static void planted_bugs_are_found(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    unsigned missed = 0;
    for (size_t i = 0; i < sizeof(needed) / sizeof(*needed); i++) {
        planted = needed[i].plant;
        const char *found = pin_world_explore(needed[i].bounds, false).violation;
        planted = PLANT_NONE;
        print_message("row %zu: %s\n", i, found ? found : "NOT FOUND");
        missed += found == NULL;
    }
    assert_int_equal(missed, 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pin_survives_any_fault),
        cmocka_unit_test(a_pin_with_snapshots_survives_any_fault),
        cmocka_unit_test(a_pin_behind_a_lock_survives_any_fault),
        cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
