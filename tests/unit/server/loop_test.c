/* Which stages share a turn, and how long compaction's slices are. Turns begin in the past, so a slow machine
 * changes no result. */
#include "common/base/clock.h"
#include "server/keyspace/background/compactor.h"
#include "server/loop/loop.h"
#include "tests/unit/support/test.h"

static struct loop turn_that_took(int64_t us) {
    return (struct loop){.measured = true, .began_us = clock_monotonic_us() - us};
}

static void gets_a_turn_of_its_own(enum loop_stage stage) {
    struct loop loop = turn_that_took(300);
    assert_false(loop_enters(&loop, stage));
    assert_true(loop_turn_is_over(&loop));
    assert_false(loop_enters(&loop, LOOP_COMPRESS));

    loop.over = false; /* the next turn */
    assert_false(loop_enters(&loop, LOOP_REQUESTS));
    assert_true(loop_enters(&loop, stage));
}

static void test_compaction_and_compression_do_not_lengthen_a_busy_turn(void **state) {
    gets_a_turn_of_its_own(LOOP_COMPACT);
    gets_a_turn_of_its_own(LOOP_COMPRESS);
}

/* The time of requests includes slow commands, and pauses of the machine. */
static void test_slow_requests_cause_no_long_slice_of_compaction(void **state) {
    struct compactor c = {.conf.cycle_us = 500, .effort = 75, .over_limit = true};
    assert_int_equal(compactor_slice_us(&c, 10), 500);
    assert_int_equal(compactor_slice_us(&c, 500), 1000);
    assert_int_equal(compactor_slice_us(&c, 100000), 1500);
    c.over_limit = false;
    assert_int_equal(compactor_slice_us(&c, 100000), 500);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_compaction_and_compression_do_not_lengthen_a_busy_turn),
        cmocka_unit_test(test_slow_requests_cause_no_long_slice_of_compaction)};
    return cmocka_run_group_tests_name("server/loop", tests, NULL, NULL);
}
