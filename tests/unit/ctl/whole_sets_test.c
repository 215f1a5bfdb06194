/* An operator's plan keeps each set of slots on one shard. */
#include "ctl/scaling/whole_sets.h"
#include "tests/unit/support/test.h"

#define SETS 20

static uint16_t owner[SLOTS_COUNT];
static double cost[SLOTS_COUNT];

/* The first of three shards has all slots. Each set has a slot in each third of them. */
static void check_plan(const struct balance_shard shards[3], bool by_cost, const double shares[3]) {
    struct colocation c = {.lapse_s = 1};
    double loads[3] = {0}, total = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        owner[slot] = 0;
        cost[slot] = 1;
    }
    for (uint16_t i = 0; i < SETS; i++) {
        const struct slot_list slots = {.count = 3, .slots = {i, 8000 + i, 16000 + i}};
        assert_true(colocation_join(&c, &slots, COLOCATION_CROSSING));
        if (by_cost) cost[16000 + i] = 1000;
    }
    const struct balance_request request = {shards, 3, by_cost ? cost : NULL, 0.05};
    assert_true(whole_sets_balance(&c, &request, owner));
    COLOCATION_FOR(set, &c) {
        assert_int_not_equal(colocation_owner(&set->slots, owner), SLOT_MAP_NONE);
    }
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        assert_in_range(owner[slot], 0, 2);
        loads[owner[slot]] += cost[slot];
        total += cost[slot];
    }
    for (unsigned i = 0; i < 3; i++)
        assert_true(loads[i] <= 1.1 * shares[i] * total);
    colocation_deinit(&c);
}

static void test_rebalance(void **state) {
    const struct balance_shard shards[] = {{1, true, true}, {1, true, true}, {1, true, true}};
    for (int by_cost = 0; by_cost < 2; by_cost++)
        check_plan(shards, by_cost, (double[]){1 / 3.0, 1 / 3.0, 1 / 3.0});
}

static void test_removal(void **state) {
    const struct balance_shard shards[] = {{0, true, false}, {1, false, true}, {1, false, true}};
    for (int by_cost = 0; by_cost < 2; by_cost++)
        check_plan(shards, by_cost, (double[]){0, 0.5, 0.5});
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_rebalance), cmocka_unit_test(test_removal)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
