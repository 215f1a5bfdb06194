/* The log of uses: one record for each key, its two limits, and records that are cut short. */
#include "common/base/mem.h"
#include "common/metrics/use_log.h"
#include "tests/unit/support/test.h"

static struct use use_of(const uint32_t *number, uint32_t db, uint32_t reads) {
    return (struct use){{(const char *)number, sizeof(*number)}, db, reads};
}

static void test_reads_of_a_key_add_up(void **state) {
    struct use_log log = {0};
    assert_true(use_log_add(&log, (struct use){SLICE("a"), 0, 1}, 7));
    assert_true(use_log_add(&log, (struct use){SLICE(""), 0, UINT32_MAX}, 7));
    assert_true(use_log_add(&log, (struct use){SLICE("a"), 1, 1}, 7));
    assert_false(use_log_add(&log, (struct use){SLICE("a"), 0, 2}, 7));
    assert_false(use_log_add(&log, (struct use){SLICE(""), 0, 1}, 7));

    const struct use expected[] = {{SLICE("a"), 0, 3}, {SLICE(""), 0, UINT32_MAX}, {SLICE("a"), 1, 1}};
    struct slice records = buf_slice(&log.records);
    struct use use;
    for (size_t i = 0; i < 3; i++) {
        assert_true(use_log_next(&records, &use) && slice_eq(use.key, expected[i].key));
        assert_true(use.db == expected[i].db && use.reads == expected[i].reads);
    }
    assert_false(use_log_next(&records, &use));
    for (size_t len = 0; len <= 12; len++)
        assert_false(use_log_next(&(struct slice){log.records.ptr, len}, &use));
    use_log_clear(&log);
}

static void test_a_full_log_counts_only_the_keys_that_it_has(void **state) {
    struct use_log log = {0};
    for (uint32_t i = 0; i < USE_LOG_KEYS_MAX + 10; i++)
        assert_int_equal(use_log_add(&log, use_of(&i, 0, 1), i), i < USE_LOG_KEYS_MAX);
    assert_false(use_log_add(&log, use_of(&(uint32_t){0}, 0, 1), 0));
    assert_int_equal(log.dropped, 10);
    use_log_clear(&log);

    char *name = mem_zalloc(USE_LOG_BYTES_MAX);
    assert_false(use_log_add(&log, (struct use){{name, USE_LOG_BYTES_MAX}, 0, 1}, 0));
    assert_true(log.count == 0 && log.dropped == 11);
    mem_free(name);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_reads_of_a_key_add_up),
                                       cmocka_unit_test(test_a_full_log_counts_only_the_keys_that_it_has)};
    return cmocka_run_group_tests_name("metrics/use_log", tests, NULL, NULL);
}
