/* Checks the failover state machine against every order of events in small models (failover_world.h), and
 * checks that planted bugs are found. control_test.c covers the rules that depend on time. */
#include "tests/sim/sentinel/failover_world.h"
#include "tests/sim/sentinel/planted.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#include <stdlib.h>

#define STATES 6000000

static struct explore_result explore_world(const struct failover_bounds *bounds, enum plant plant,
                                           bool verbose) {
    struct failover_world w;
    failover_bounds = *bounds;
    failover_world_begin(&w);
    planted = plant;
    struct explore_result result = explore(&failover_model, &w, STATES, verbose);
    planted = PLANT_NONE;
    failover_world_end(&w);
    failover_forget_messages();
    return result;
}

static void holds(const struct failover_bounds *bounds) {
    struct explore_result result = explore_world(bounds, PLANT_NONE, true);
    print_message("%llu states\n", (unsigned long long)result.states);
    if (result.violation) fail_msg("%s", result.violation);
    assert_true(result.exhaustive);
}

static void no_acknowledged_write_is_lost(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    holds(&(struct failover_bounds){.writes = 1, .failovers = 1, .epochs = 2, .lean = true});
}

static void no_write_is_lost_in_a_crash(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    holds(&(struct failover_bounds){.writes = 1, .crashes = 1, .failovers = 1, .epochs = 2, .lean = true});
}

static void the_best_copy_leads_after_an_outage(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    holds(&(struct failover_bounds){
        .writes = 1, .crashes = 2, .failovers = 1, .epochs = 2, .lean = true, .outage = true});
}

static void no_promised_write_is_lost(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    holds(
        &(struct failover_bounds){.writes = 1, .failovers = 1, .epochs = 2, .lean = true, .promised = true});
}

/* This model is too large to search exhaustively, so it is sampled by random walks. */
static void no_write_is_lost_with_competing_failovers(void **state) {
    const char *many = getenv("TORC_SIM_SEEDS");
    struct failover_world w;
    failover_bounds =
        (struct failover_bounds){.writes = 2, .crashes = 2, .failovers = 4, .epochs = 4, .lean = true};
    failover_world_begin(&w);
    uint64_t walks = many ? strtoull(many, NULL, 10) * 100 : 5000;
    struct explore_result result = explore_at_random(&failover_model, &w, 1, walks, 80, true);
    failover_world_end(&w);
    failover_forget_messages();
    if (result.violation) fail_msg("%s", result.violation);
}

static const struct {
    enum plant plant;
    struct failover_bounds bounds;
} needed[] = {
    {PLANT_FEW_REPLICAS, {.writes = 1, .failovers = 1, .epochs = 2, .lean = true}},
    {PLANT_BROKEN_PRIMARY, {.writes = 1, .crashes = 1, .failovers = 1, .epochs = 2, .lean = true}},
    {PLANT_SOME_BACK, {.writes = 1, .crashes = 2, .failovers = 1, .epochs = 2, .lean = true, .outage = true}},
    {PLANT_IGNORES_PROMISES, {.writes = 1, .failovers = 1, .epochs = 2, .lean = true, .promised = true}},
    {PLANT_ANY_END, {.writes = 1, .crashes = 1, .failovers = 1, .epochs = 2, .lean = true}},
};

static void planted_bugs_are_found(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    for (size_t i = 0; i < sizeof(needed) / sizeof(*needed); i++)
        if (explore_world(&needed[i].bounds, needed[i].plant, false).violation == NULL)
            fail_msg("plant %d is not found", needed[i].plant);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_acknowledged_write_is_lost),
        cmocka_unit_test(no_write_is_lost_in_a_crash),
        cmocka_unit_test(the_best_copy_leads_after_an_outage),
        cmocka_unit_test(no_promised_write_is_lost),
        cmocka_unit_test(no_write_is_lost_with_competing_failovers),
        cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
