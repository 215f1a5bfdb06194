/* Prometheus labels are valid and distinct for any names. */
#include "common/metrics/prometheus.h"
#include "tests/unit/support/test.h"

static void expect(struct slice name, const char *wanted) {
    struct buf out = {0};
    prometheus_label(&out, name);
    assert_string_equal(buf_cstr(&out), wanted);
    buf_deinit(&out);
}

static void test_labels(void **state) {
    expect(SLICE("one"), "one");
    expect(SLICE("caf\xc3\xa9"), "caf\xc3\xa9");
    expect(SLICE("caf\xe9"), "caf\\\\xe9");
    expect(SLICE("caf\\xe9"), "caf\\\\\\\\xe9"); /* must differ from the line above */
    expect(SLICE("a\"b\nc"), "a\\\"b\\\\x0ac");
    expect(SLICE("\xc0\xaf\xed\xa0\x80"), "\\\\xc0\\\\xaf\\\\xed\\\\xa0\\\\x80"); /* overlong, a surrogate */
}

static void test_long_names_differ(void **state) {
    struct buf a = {0}, b = {0};
    char name[300];
    memset(name, 'x', sizeof(name));
    prometheus_label(&a, (struct slice){name, sizeof(name)});
    name[250] = 'y';
    prometheus_label(&b, (struct slice){name, sizeof(name)});
    assert_true(a.len < 160 && b.len < 160);
    assert_string_not_equal(buf_cstr(&a), buf_cstr(&b));
    buf_deinit(&a);
    buf_deinit(&b);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_labels),
                                       cmocka_unit_test(test_long_names_differ)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
