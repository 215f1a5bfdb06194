/* Pins: their text, and the slots that they give keys. */
#include "common/slots/pins.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

static bool parses(struct pins *pins, const char *text) {
    struct buf why = {0};
    bool ok = pins_parse(pins, slice_of(text), &why);
    assert_int_equal(why.len == 0, ok);
    buf_deinit(&why);
    return ok;
}

static unsigned plain(const char *key) {
    return slots_of_key(slice_of(key));
}

static void equal_sets_have_equal_texts(void **state) {
    struct pins a = {0}, b = {0};
    struct buf text = {0};
    assert_true(parses(&a, "job:* db2 bull:* db2*") && parses(&b, "db2* bull:* job:* db2"));
    assert_true(pins_equal(&a, &b));
    pins_print(&a, &text);
    assert_string_equal(buf_cstr(&text), "db2 bull:* db2* job:*");
    buf_deinit(&text);
}

static void invalid_texts_change_nothing(void **state) {
    static const char *const invalid[] = {"*",    "bull", "a**",    "a?*",         "a[*",    "'*",
                                          "db",   "db-1", "db02",   "db2 db2",     "a* ab*", "ab* a*",
                                          "a\n*", " a*",  "a*  b*", "db2147483648"};
    struct pins pins = {0};
    assert_true(parses(&pins, "x*"));
    for (size_t i = 0; i < sizeof(invalid) / sizeof(*invalid); i++)
        assert_false(parses(&pins, invalid[i]));
    assert_int_equal(pins.count, 1);
}

static void limits_are_exact(void **state) {
    struct pins pins = {0};
    struct buf text = {0};
    for (int i = 0; i < PINS_MAX; i++)
        buf_printf(&text, "%0*d* ", PIN_PREFIX_MAX, i);
    assert_true(parses(&pins, buf_cstr(&text)));
    buf_append_str(&text, "db1");
    assert_false(parses(&pins, buf_cstr(&text)));
    buf_clear(&text);
    buf_printf(&text, "%0*d*", PIN_PREFIX_MAX + 1, 0);
    assert_false(parses(&pins, buf_cstr(&text)));
    buf_deinit(&text);
}

static void databases_come_before_prefixes_and_tags(void **state) {
    struct pins pins = {0};
    assert_true(parses(&pins, "bull:* db2"));
    assert_int_equal(pins_slot(&pins, 2, SLICE("bull:{a}")), plain("db2"));
    assert_int_equal(pins_slot(&pins, 2, SLICE("")), plain("db2"));
    assert_int_equal(pins_slot(&pins, 0, SLICE("bull:{a}")), plain("bull:"));
    assert_int_equal(pins_slot(&pins, 0, SLICE("bull{a}")), plain("a"));
    assert_int_equal(pins_slot(&pins, 0, SLICE("bull")), plain("bull"));
    assert_int_equal(pins_slot(&pins, 0, SLICE("")), plain(""));
}

static void a_start_decides_the_slot_only_if_no_pin_continues_it(void **state) {
    struct pins pins = {0};
    assert_true(parses(&pins, "bull:* {a}b{c}* x{y}z* db2"));
    assert_int_equal(pins_slot_of_start(&pins, 0, SLICE("bull:q")), plain("bull:"));
    assert_int_equal(pins_slot_of_start(&pins, 0, SLICE("bul")), -1);
    assert_int_equal(pins_slot_of_start(&pins, 0, SLICE("x{y}")), -1);
    assert_int_equal(pins_slot_of_start(&pins, 0, SLICE("w{y}")), plain("y"));
    assert_int_equal(pins_slot_of_start(&pins, 0, SLICE("")), -1);
    assert_int_equal(pins_slot_of_start(&pins, 2, SLICE("")), plain("db2"));
}

static void suggests_a_prefix_or_else_the_database(void **state) {
    assert_string_equal(pin_suggest(3, SLICE("bull:mail:1")).name, "bull:*");
    assert_string_equal(pin_suggest(3, SLICE("counter")).name, "db3");
    assert_string_equal(pin_suggest(3, SLICE("a b:c")).name, "db3");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(equal_sets_have_equal_texts),
        cmocka_unit_test(invalid_texts_change_nothing),
        cmocka_unit_test(limits_are_exact),
        cmocka_unit_test(databases_come_before_prefixes_and_tags),
        cmocka_unit_test(a_start_decides_the_slot_only_if_no_pin_continues_it),
        cmocka_unit_test(suggests_a_prefix_or_else_the_database),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
