/* The rule for files in a file system, and its field of INFO. */
#include "common/memory/space.h"
#include "tests/unit/support/test.h"

static void the_peak_by_example(void **state) {
    struct space_options o = {.saves = true, .rewrite_percentage = 100, .rewrite_min_size = 64};
    assert_int_equal(space_peak(&o, 1000, 0), 2000);
    o.appends = true;
    assert_int_equal(space_peak(&o, 1000, 0), 4000);
    assert_int_equal(space_peak(&o, 10, 0), 84);
    assert_int_equal(space_peak(&o, 10, 1000), 2020); /* the data has shrunk since the rewrite */
    assert_int_equal(space_peak(&o, UINT64_MAX, 0), UINT64_MAX);
    o.saves = false;
    assert_int_equal(space_peak(&o, 1000, 0), 3000);
    o.rewrite_percentage = 0;
    assert_int_equal(space_peak(&o, 10, 0), 20);
    o.appends = false;
    assert_int_equal(space_peak(&o, 1000, 0), 0);
}

static void servers_fit_alone_but_not_together(void **state) {
    const struct space one = {.free = 800, .files = 100, .peak = 540, .next_file = 500, .values = 300};
    struct space sum = one;
    assert_int_equal(space_missing_for_files(&one), 0);
    assert_int_equal(space_missing_for_values(&one), 0);
    space_add(&sum, &one);
    assert_int_equal(space_missing_for_files(&sum), 200);
    assert_int_equal(space_missing_for_values(&sum), 600);
    assert_false(space_is_exhausted(&sum));
    assert_int_equal(space_missing_for_files(&(struct space){.peak = 90}), 100);
}

static void info_carries_all_figures(void **state) {
    const struct space written = {1, 2, 3, 4, 5, 6, 7};
    struct space read;
    struct buf info = {0};
    buf_append_str(&info, "file_systems:1\r\n");
    space_write(&written, 0, &info);
    buf_append_str(&info, "file_system1:free=-5,later=1\r\n");
    struct slice rest = buf_slice(&info);
    assert_true(space_read_next(&rest, &read));
    assert_memory_equal(&read, &written, sizeof(read));
    assert_true(space_read_next(&rest, &read));
    assert_memory_equal(&read, &(struct space){0}, sizeof(read));
    assert_false(space_read_next(&rest, &read));
    buf_deinit(&info);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_peak_by_example),
                                       cmocka_unit_test(servers_fit_alone_but_not_together),
                                       cmocka_unit_test(info_carries_all_figures)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
