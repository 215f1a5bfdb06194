/* Tables of counts against plain arrays. */
#include "server/pubsub/count_table.h"
#include "tests/unit/support/test.h"
#include <string.h>

#define NAMES 300
#define PARTS 3

/* The probes start at a few cells around the table's end, so that runs are long and wrap around. */
static uint64_t hash_of(size_t name) {
    return ((uint64_t)name << 32) + name % 40 - 20;
}

static void sums_follow_their_parts(void **state) {
    struct rng rng = test_rng();
    struct count_table sums = {0}, parts[PARTS] = {0};
    size_t model[PARTS][NAMES] = {0};
    for (int round = 0; round < test_rounds(100); round++) {
        size_t part = rng_below(&rng, PARTS), limit = 1 + rng_below(&rng, 4), names = 0;
        for (size_t steps = rng_below(&rng, 1000); steps; steps--) {
            size_t name = rng_below(&rng, NAMES), number = rng_below(&rng, limit);
            uint64_t hash = hash_of(name);
            count_table_set(&sums, hash, count_table_get(&sums, hash) - model[part][name] + number);
            count_table_set(&parts[part], hash, number);
            model[part][name] = number;
        }
        if (rng_below(&rng, 2)) {
            part = rng_below(&rng, PARTS);
            count_table_add(&sums, &parts[part], -1);
            count_table_clear(&parts[part]);
            memset(model[part], 0, sizeof(model[part]));
        }
        count_table_add(&sums, &parts[part], -1);
        count_table_add(&sums, &parts[part], 1);
        for (size_t name = 0; name < NAMES; name++) {
            size_t sum = 0;
            for (size_t i = 0; i < PARTS; i++) {
                assert_int_equal(count_table_get(&parts[i], hash_of(name)), model[i][name]);
                sum += model[i][name];
            }
            assert_int_equal(count_table_get(&sums, hash_of(name)), sum);
            names += sum > 0;
        }
        assert_int_equal(sums.count, names);
        assert_true(sums.cap <= 8 * names);
    }
    for (size_t i = 0; i < PARTS; i++) {
        count_table_add(&sums, &parts[i], -1);
        count_table_clear(&parts[i]);
    }
    assert_null(sums.cells);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(sums_follow_their_parts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
