/* Which stages share a turn, and how long compaction's slices are. Turns begin in the past, so a slow machine
 * changes no result. */
#include "common/base/clock.h"
#include "server/keyspace/background/compactor.h"
#include "server/loop/loop.h"
#include "tests/unit/support/test.h"

static void gets_a_turn_of_its_own(enum loop_stage stage, int64_t took_us, uint64_t commands) {
    struct loop loop = {.measured = true, .began_us = clock_monotonic_us() - took_us, .executed = &commands};
    assert_false(loop_enters(&loop, stage));
    assert_true(loop_turn_is_over(&loop));
    assert_false(loop_enters(&loop, LOOP_COMPRESS));

    loop.over = false; /* the next turn */
    assert_false(loop_enters(&loop, LOOP_REQUESTS));
    assert_true(loop_enters(&loop, stage));
}

static void test_compaction_and_compression_do_not_lengthen_a_busy_turn(void **state) {
    gets_a_turn_of_its_own(LOOP_COMPACT, 300, 0);
    gets_a_turn_of_its_own(LOOP_COMPRESS, 300, 0);
}

static void test_no_reply_waits_for_compaction_or_compression(void **state) {
    gets_a_turn_of_its_own(LOOP_COMPACT, 0, 1);
    gets_a_turn_of_its_own(LOOP_COMPRESS, 0, 1);
}

struct second {
    int64_t worked_us, longest_us, timers;
};

/* A second of endless work, beside requests that take `requests_us` and come `gap_us` after the last. */
static struct second share_a_second(int percent, int64_t requests_us, int64_t gap_us) {
    struct share_rate rate = {percent, 500};
    struct share share = {0};
    struct second s = {0};
    for (int64_t now_us = 1, request_at_us = gap_us; now_us < 1000000;) {
        int64_t took_us = now_us >= request_at_us ? requests_us : 0;
        now_us += took_us;
        if (took_us) request_at_us = now_us + gap_us;
        int64_t piece_us = share_piece_us(&share, rate, now_us, took_us);
        if (piece_us) share_spend(&share, rate, now_us, piece_us);
        now_us += piece_us;
        s.worked_us += piece_us;
        if (piece_us > s.longest_us) s.longest_us = piece_us;
        int64_t wait_us = share_wait_us(&share, rate, now_us);
        if (now_us + wait_us < request_at_us)
            s.timers += wait_us > 0;
        else
            wait_us = request_at_us > now_us ? request_at_us - now_us : 0;
        now_us += wait_us;
    }
    return s;
}

static void test_a_share_is_kept_in_short_pieces_at_any_load(void **state) {
    for (int percent = 1; percent < 30; percent += 11) {
        struct second idle = share_a_second(percent, 5, 2000000), light = share_a_second(percent, 5, 45),
                      busy = share_a_second(percent, 500, 0);
        assert_in_range(idle.worked_us, percent * 9500, percent * 10500);
        assert_in_range(light.worked_us, percent * 9500, percent * 10500);
        assert_in_range(busy.worked_us, percent * 9500, percent * 10500);
        assert_int_equal(idle.longest_us, SHARE_PIECE_US);
        assert_int_equal(light.longest_us, SHARE_PIECE_US);
        assert_in_range(idle.timers, 1, percent * 21);
        assert_int_equal(light.timers, 0);
    }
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
        cmocka_unit_test(test_no_reply_waits_for_compaction_or_compression),
        cmocka_unit_test(test_a_share_is_kept_in_short_pieces_at_any_load),
        cmocka_unit_test(test_slow_requests_cause_no_long_slice_of_compaction)};
    return cmocka_run_group_tests_name("server/loop", tests, NULL, NULL);
}
