/* Every write through the proxy runs once, and gets its real reply (pipelines.h). */
#include "tests/sim/failover/once_scenarios.h"
#include "tests/sim/failover/planted_receipts.h"
#include "tests/unit/support/test.h"
#include <stdlib.h>

#ifdef TORC_SANITIZED
#define SEEDS 1
#else
#define SEEDS 4
#endif

#define PLANTED_SEEDS 300 /* only about one world in a hundred finds RECEIPTS_PLANT_NOT_FILLED */

static void skip_if_sanitized(void) {
#ifdef TORC_SANITIZED
    skip();
#endif
}

/* With one shard, and with two whose slots move. */
#define TESTS(name)                                                                                          \
    static void name(void **state) {                                                                         \
        seeds_run(scenario_##name, 1, SEEDS, NULL);                                                          \
    }                                                                                                        \
    static void moves_and_##name(void **state) {                                                             \
        skip_if_sanitized();                                                                                 \
        seeds_run_costly(scenario_##name, 2, SEEDS);                                                         \
    }

TESTS(lost_connections)
TESTS(lost_primaries)
TESTS(lost_successor)
TESTS(late_second_successor)
TESTS(old_second_successor)
TESTS(long_outages)
TESTS(mixed_releases)
TESTS(any_faults)
TESTS(upgrade_and_rollback)

static void silent_connections(void **state) {
    skip_if_sanitized();
    seeds_run_scenario(scenario_silent_connections, 1);
}

static void planted_bugs_are_found(void **state) {
    static const struct {
        enum receipts_plant plant;
        seeds_world world;
    } bugs[] = {{RECEIPTS_PLANT_NO_FIRST_NAME, scenario_lost_successor},
                {RECEIPTS_PLANT_NO_FENCE, scenario_lost_connections},
                {RECEIPTS_PLANT_NOT_REPLICATED, scenario_lost_primaries},
                {RECEIPTS_PLANT_NOT_LOADED, scenario_lost_primaries},
                {RECEIPTS_PLANT_NO_HORIZON, scenario_mixed_releases},
                {RECEIPTS_PLANT_ANY_FILES, scenario_mixed_releases},
                {RECEIPTS_PLANT_NO_READS, scenario_lost_connections},
                {RECEIPTS_PLANT_NOT_FILLED, scenario_lost_primaries}};
    skip_if_sanitized();
    if (getenv("TORC_SIM_SEED")) skip();
    const char *only = getenv("TORC_SIM_PLANT");
    for (size_t i = 0; i < sizeof(bugs) / sizeof(*bugs); i++) {
        if (only && atoi(only) != (int)bugs[i].plant) continue;
        receipts_planted = bugs[i].plant;
        if (seeds_find_failure(bugs[i].world, 1, PLANTED_SEEDS) == 0)
            fail_msg("TORC_SIM_PLANT=%d: the planted bug is not found", receipts_planted);
    }
    receipts_planted = RECEIPTS_PLANT_NONE;
}

#define LIST(name) cmocka_unit_test(name), cmocka_unit_test(moves_and_##name)

int main(void) {
    const struct CMUnitTest tests[] = {
        LIST(lost_connections),
        cmocka_unit_test(silent_connections),
        LIST(lost_primaries),
        LIST(long_outages),
        LIST(lost_successor),
        LIST(late_second_successor),
        LIST(old_second_successor),
        LIST(mixed_releases),
        LIST(any_faults),
        LIST(upgrade_and_rollback),
        cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
