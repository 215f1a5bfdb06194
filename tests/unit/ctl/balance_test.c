/* The planner of torc-ctl: shards end up even, and no more moves than that needs. */
#include "ctl/scaling/balance.h"
#include "tests/unit/support/test.h"
#include <math.h>
#include <stdlib.h>
#include <string.h>

#define SHARDS_MAX 100

static struct balance_shard shards[SHARDS_MAX];
static unsigned shard_count;
static uint16_t before[SLOTS_COUNT], owner[SLOTS_COUNT];
static double cost[SLOTS_COUNT];

/* `owners` shards split the slots, which cost 100 each. All `count` shards give and take. */
static void lay_out(unsigned owners, unsigned count) {
    shard_count = count;
    for (unsigned i = 0; i < count; i++)
        shards[i] = (struct balance_shard){.weight = 1, .gives = true, .takes = true};
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        owner[slot] = (uint16_t)(slot * owners / SLOTS_COUNT);
        cost[slot] = 100;
    }
}

/* Returns the number of slots that move. */
static unsigned plan(const double *costs) {
    unsigned moved = 0;
    memcpy(before, owner, sizeof(owner));
    assert_true(balance_slots(&(struct balance_request){shards, shard_count, costs, 0.02}, owner));
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        moved += owner[slot] != before[slot];
    return moved;
}

static double load_in(const uint16_t *owners, unsigned shard, const double *costs) {
    double sum = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (owners[slot] == shard) sum += costs ? costs[slot] : 1;
    return sum;
}

static unsigned slots_of(unsigned shard) {
    return (unsigned)load_in(owner, shard, NULL);
}

static unsigned range_count(void) {
    unsigned count = 1;
    for (unsigned slot = 1; slot < SLOTS_COUNT; slot++)
        count += owner[slot] != owner[slot - 1];
    return count;
}

static void assert_near(double value, double wanted, double fraction) {
    if (fabs(value - wanted) > fraction * wanted) fail_msg("%.0f is not near %.0f", value, wanted);
}

static void even_shards_stay_as_they_are(void **state) {
    for (unsigned count = 1; count <= SHARDS_MAX; count += 3) {
        lay_out(count, count);
        assert_int_equal(plan(NULL), 0);
        assert_int_equal(plan(cost), 0);
    }
}

static void a_new_shard_gets_one_range_from_each_other(void **state) {
    lay_out(3, 4);
    assert_int_equal(plan(NULL), 4096);
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(slots_of(i), 4096);
    assert_int_equal(range_count(), 6);
}

static void removing_the_new_shard_joins_the_ranges_again(void **state) {
    lay_out(3, 4);
    plan(NULL);
    shards[3].weight = 0;
    assert_int_equal(plan(NULL), 4096);
    assert_int_equal(slots_of(3), 0);
    assert_int_equal(range_count(), 3);
}

static void weights_set_the_shares(void **state) {
    lay_out(3, 3);
    shards[0].weight = 2;
    unsigned had = slots_of(0);
    assert_int_equal(plan(NULL), 8192 - had);
    assert_int_equal(slots_of(1), 4096);
    assert_int_equal(slots_of(2), 4096);
}

static void a_leaving_shard_fills_the_emptiest_first(void **state) {
    lay_out(4, 4);
    for (unsigned slot = 4096; slot < 8000; slot++)
        owner[slot] = 0;
    for (unsigned i = 0; i < 3; i++)
        shards[i].gives = false;
    shards[3] = (struct balance_shard){.gives = true};
    assert_int_equal(plan(NULL), 4096);
    assert_int_equal(slots_of(0), 8000);
    assert_int_equal(slots_of(1), 4192);
    assert_int_equal(slots_of(2), 4192);
}

static void other_shards_and_free_slots_are_left_alone(void **state) {
    lay_out(2, 4);
    owner[5] = 3;
    owner[6] = SLOT_MAP_NONE;
    shards[3] = (struct balance_shard){.weight = 1};
    plan(NULL);
    assert_int_equal(slots_of(3), 1);
    assert_int_equal(owner[6], SLOT_MAP_NONE);
    assert_int_equal(slots_of(2), 5460);
}

static void slots_need_a_taker(void **state) {
    lay_out(2, 2);
    shards[0].weight = shards[1].weight = 0;
    assert_false(balance_slots(&(struct balance_request){shards, 2, NULL, 0}, owner));
    assert_int_equal(slots_of(0), 8192);
}

static void small_differences_in_cost_move_nothing(void **state) {
    lay_out(2, 2);
    cost[0] += 10000;
    assert_int_equal(plan(cost), 0);
}

static void a_slot_beyond_a_share_is_left_alone_on_its_shard(void **state) {
    lay_out(3, 3);
    cost[100] = 5e6;
    plan(cost);
    assert_int_equal(owner[100], 0);
    assert_int_equal(slots_of(0), 1);
    assert_near(slots_of(1), 8192, 0.001);
    assert_int_equal(plan(cost), 0);
}

static void two_such_slots_are_separated(void **state) {
    lay_out(3, 3);
    cost[100] = cost[200] = 5e6;
    plan(cost);
    assert_int_not_equal(owner[100], owner[200]);
    assert_int_equal(slots_of(owner[100]), 1);
    assert_int_equal(slots_of(owner[200]), 1);
}

static void one_heavy_slot_moves_instead_of_many_light_ones(void **state) {
    lay_out(2, 2);
    cost[100] = cost[200] = 100000;
    assert_in_range(plan(cost), 1, 2);
    assert_near(load_in(owner, 0, cost), load_in(owner, 1, cost), 0.001);
}

static void slots_without_cost_are_counted(void **state) {
    lay_out(3, 4);
    memset(cost, 0, sizeof(cost));
    assert_int_equal(plan(cost), 4096);
    cost[0] = 1;
    shards[3].weight = 0;
    assert_int_equal(plan(cost), 4096);
    assert_int_equal(slots_of(3), 0);
}

/* Random layouts, weights and costs: each shard gets its share, and none both gives and takes. */
static void random_clusters_move_only_the_excess(void **state) {
    unsigned seed = 1;
    for (int round = 0; round < 100; round++) {
        const double *costs = round % 2 ? cost : NULL;
        unsigned count = 2 + (unsigned)rand_r(&seed) % 12;
        double weights = 0, total = 0, excess = 0, moved = 0;
        lay_out(1 + (unsigned)rand_r(&seed) % count, count);
        for (unsigned i = 0; i < count; i++)
            weights += shards[i].weight = rand_r(&seed) % 4 + (i == 0);
        for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
            cost[slot] = rand_r(&seed) % 200;
            total += costs ? cost[slot] : 1;
        }
        plan(costs);
        for (unsigned i = 0; i < count; i++) {
            double share = total * shards[i].weight / weights;
            assert_true(fabs(load_in(owner, i, costs) - share) < (costs ? 0.02 * share + 1e-6 : 1));
            assert_true(shards[i].weight > 0 || slots_of(i) == 0);
            excess += fmax(0, load_in(before, i, costs) - share);
        }
        for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
            if (owner[slot] != before[slot]) moved += costs ? cost[slot] : 1;
        assert_true(moved <= excess + count * (costs ? 200 : 1));
        assert_int_equal(plan(costs), 0);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(even_shards_stay_as_they_are),
        cmocka_unit_test(a_new_shard_gets_one_range_from_each_other),
        cmocka_unit_test(removing_the_new_shard_joins_the_ranges_again),
        cmocka_unit_test(weights_set_the_shares),
        cmocka_unit_test(a_leaving_shard_fills_the_emptiest_first),
        cmocka_unit_test(other_shards_and_free_slots_are_left_alone),
        cmocka_unit_test(slots_need_a_taker),
        cmocka_unit_test(small_differences_in_cost_move_nothing),
        cmocka_unit_test(a_slot_beyond_a_share_is_left_alone_on_its_shard),
        cmocka_unit_test(two_such_slots_are_separated),
        cmocka_unit_test(one_heavy_slot_moves_instead_of_many_light_ones),
        cmocka_unit_test(slots_without_cost_are_counted),
        cmocka_unit_test(random_clusters_move_only_the_excess),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
