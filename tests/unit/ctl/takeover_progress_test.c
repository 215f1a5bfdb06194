/* What counts as progress in a wait for a server. */
#include "common/health/takeover.h"
#include "ctl/core/takeover_progress.h"
#include "tests/unit/support/test.h"

#define SYNCS "takeover_obstacle:sync\r\nmaster_sync_work_done:"

static uint64_t progress_of(const char *info) {
    return takeover_read(slice_of(info)).progress;
}

static void work_counts_but_pings_do_not(void **state) {
    (void)state;
    assert_true(progress_of(SYNCS "2\r\n") > progress_of(SYNCS "1\r\n"));
    assert_true(progress_of(SYNCS "1\r\nslave_repl_offset:14\r\n") == progress_of(SYNCS "1\r\n"));
}

static void a_sync_that_keeps_starting_again_has_stalled(void **state) {
    (void)state;
    struct takeover_seen seen = {0};
    for (unsigned i = 0; i < 100; i++) {
        bool advances = takeover_has_advanced(&seen, 1 + i % 4, 1);
        if (i < 10 || i > 50) assert_int_equal(advances, i < 10);
    }
    assert_true(takeover_has_advanced(&seen, 5, 1));
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(work_counts_but_pings_do_not),
                                       cmocka_unit_test(a_sync_that_keeps_starting_again_has_stalled)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
