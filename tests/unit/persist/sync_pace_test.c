/* The steps of a background file follow the disk's speed, and not its latency. */
#include "server/persist/files/sync_pace.h"
#include "tests/unit/support/test.h"

/* Returns the step after many syncs on such a disk. */
static int64_t settle(struct sync_pace *pace, int64_t latency_us, int64_t bytes_per_us) {
    for (int i = 0; i < 100; i++) {
        int64_t size = sync_pace_due_at(pace);
        sync_pace_note(pace, size, latency_us + (size - pace->synced) / bytes_per_us);
    }
    return pace->step_bytes;
}

static void a_slow_disk_gets_small_steps(void **state) {
    assert_in_range(settle(&(struct sync_pace){0}, 2000, 4), 256 << 10, 1 << 20);
}

static void a_latency_that_rises_leaves_the_steps_large(void **state) {
    struct sync_pace pace = {0};
    assert_int_equal(settle(&pace, 2000, 500), 4 << 20);
    assert_int_equal(settle(&pace, 600000, 500), 4 << 20);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_slow_disk_gets_small_steps),
                                       cmocka_unit_test(a_latency_that_rises_leaves_the_steps_large)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
