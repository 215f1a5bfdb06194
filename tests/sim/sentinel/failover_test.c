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

/* One change before the failover lets a single replica elect: the demand for another zone begins, or a
 * replica moves to the primary's zone. */
#define ONE_ZONE_CHANGE                                                                                      \
    .writes = 1, .failovers = 1, .epochs = 2, .lean = true, .outage = true, .one_sentinel = true,            \
    .zone_changes = 1
static const struct failover_bounds zone_changes[] = {
    {ONE_ZONE_CHANGE, .zones = "xxy", .changing = 1 << 3},
    {ONE_ZONE_CHANGE, .zones = "xyy", .other_zone = true, .changing = 1 << 1},
};

static void no_write_is_lost_when_zones_change(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    for (size_t i = 0; i < sizeof(zone_changes) / sizeof(*zone_changes); i++)
        holds(&zone_changes[i]);
}

static void planted_bugs_about_zones_are_found(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    for (size_t i = 0; i < sizeof(zone_changes) / sizeof(*zone_changes); i++) {
        assert_non_null(explore_world(&zone_changes[i], PLANT_UNPROVEN_ZONES, false).violation);
        assert_non_null(explore_world(&zone_changes[i], PLANT_EARLY_RULES, false).violation);
    }
}

/* For a model that is too large to search exhaustively. */
static void holds_on_random_walks(const struct failover_bounds *bounds) {
    const char *many = getenv("TORC_SIM_SEEDS");
    struct failover_world w;
    failover_bounds = *bounds;
    failover_world_begin(&w);
    uint64_t walks = many ? strtoull(many, NULL, 10) * 100 : 5000;
    struct explore_result result = explore_at_random(&failover_model, &w, 1, walks, 80, true);
    failover_world_end(&w);
    failover_forget_messages();
    if (result.violation) fail_msg("%s", result.violation);
}

static void no_write_is_lost_with_competing_failovers(void **state) {
    struct failover_bounds bounds = {.writes = 2, .crashes = 2, .failovers = 4, .epochs = 4, .lean = true};
    holds_on_random_walks(&bounds);
    bounds.zones = "xxy";
    bounds.other_zone = true;
    bounds.zone_changes = 2;
    bounds.changing = 15;
    holds_on_random_walks(&bounds);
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
        cmocka_unit_test(no_write_is_lost_when_zones_change),
        cmocka_unit_test(no_write_is_lost_with_competing_failovers),
        cmocka_unit_test(planted_bugs_are_found),
        cmocka_unit_test(planted_bugs_about_zones_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
