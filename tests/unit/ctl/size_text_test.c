/* Sizes as people write them become bytes, and nothing else changes. */
#include "ctl/core/size_text.h"
#include "tests/unit/support/test.h"

static void assert_becomes(const char *option, const char *value, const char *expected) {
    struct buf out = {0};
    size_text_translate(option, value, &out);
    assert_string_equal(buf_cstr(&out), expected);
    buf_deinit(&out);
}

static void new_forms_become_bytes(void **state) {
    static const char *const rows[][2] = {{"1.5gb", "1610612736"},        {"1Gi", "1073741824"},
                                          {"512MiB", "536870912"},        {"2 TB", "2199023255552"},
                                          {"0.05G", "50000000"},          {"0.1kb", "102"},
                                          {"1.999999ti", "2199022156040"}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++)
        assert_becomes("maxmemory", rows[i][0], rows[i][1]);
    assert_becomes("client-output-buffer-limit", "pubsub 1Mi  8kb 60", "pubsub 1048576  8kb 60");
}

/* The digest of a file that an older release has applied must stay the same. */
static void other_values_stay(void **state) {
    assert_becomes("maxmemory", "1GB", "1GB");
    assert_becomes("maxmemory-clients", "10%", "10%");
    assert_becomes("tls-key-file-pass", "1Gi", "1Gi");
}

static void malformed_sizes_are_rejected(void **state) {
    static const char *const rows[] = {"",   "gb",   "1.5", "1.5b", "1.gb",    "1,5gb",     "-1gb",
                                       "1 ", "1gbb", "1i",  "1e3",  "1.2.3gb", "8388608tb", "9223372.9t"};
    int64_t bytes;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++)
        assert_false(size_text_parse(slice_of(rows[i]), &bytes));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(new_forms_become_bytes),
        cmocka_unit_test(other_values_stay),
        cmocka_unit_test(malformed_sizes_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
