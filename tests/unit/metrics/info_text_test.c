/* Reading INFO's text: fields by name and in order, their parts, and text that is cut off. */
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "tests/unit/support/test.h"

static const char reply[] = "$160\r\n"
                            "# Server: a heading\r\n"
                            "servers_used_memory:1\r\n"
                            "used_memory_peak:2\r\n"
                            "note:used_memory:3\r\n"
                            "used_memory:4\r\n"
                            "\r\n"
                            "pins:\r\n"
                            "role:slave\n"
                            "role:master\r\n"
                            "dbfilename:x\r\n"
                            "db0:keys=3,expires=1\r\n"
                            "db12:keys=5";

static void expect(struct slice found, const char *wanted) {
    assert_int_equal(found.len, strlen(wanted));
    assert_memory_equal(found.ptr, wanted, found.len);
}

static void test_only_a_whole_name_matches(void **state) {
    struct slice info = slice_of(reply);
    assert_int_equal(info_text_int(info, "used_memory"), 4);
    expect(info_text_field(info, "note"), "used_memory:3");
    expect(info_text_field(info, "db12"), "keys=5");
    expect(info_text_field(SLICE("first:1\r\n"), "first"), "1");
    assert_false(info_text_has(info, "memory"));
    assert_false(info_text_has(info, "db1"));
    assert_false(info_text_has((struct slice){0}, "role"));
}

static void test_empty_and_repeated_fields(void **state) {
    struct slice info = slice_of(reply);
    assert_true(info_text_has(info, "pins"));
    expect(info_text_field(info, "pins"), "");
    expect(info_text_field(info, "role"), "slave");
    assert_true(info_text_is(info, "role", "master"));
    assert_false(info_text_is(info, "role", "mast"));
    assert_false(info_text_is(info, "missing", ""));
    assert_int_equal(info_text_int(info, "role"), 0);
}

static void test_fields_in_order(void **state) {
    struct buf names = {0};
    struct slice rest = slice_of(reply), name, value;
    while (info_text_next(&rest, &name, &value))
        buf_printf(&names, "%.*s ", slice_shown(name), name.ptr);
    expect(buf_slice(&names),
           "servers_used_memory used_memory_peak note used_memory pins role role dbfilename db0 db12 ");
    buf_deinit(&names);

    int db;
    rest = slice_of(reply);
    assert_true(info_text_next_database(&rest, &db, &value));
    assert_int_equal(db, 0);
    expect(value, "keys=3,expires=1");
    assert_true(info_text_next_database(&rest, &db, &value));
    assert_int_equal(db, 12);
    assert_false(info_text_next_database(&rest, &db, &value));
}

static void test_parts_of_a_field(void **state) {
    expect(info_text_item(SLICE("rejected_calls=1,calls=2,usec="), "calls"), "2");
    expect(info_text_item(SLICE("calls=2"), "call"), "");
    expect(info_text_after(SLICE("cmdstat_config|get"), "cmdstat_"), "config|get");
    expect(info_text_after(SLICE("cmd"), "cmdstat_"), "");
    assert_int_equal(info_text_index(SLICE("slave10"), "slave"), 10);
    assert_int_equal(info_text_index(SLICE("slave_priority"), "slave"), -1);
    assert_int_equal(info_text_index(SLICE("slave"), "slave"), -1);
    assert_int_equal(info_text_index(SLICE("db4294967296"), "db"), -1);
}

/* Each prefix gets an allocation of its own length, so that a sanitizer sees a read past its end. */
static void test_both_readers_agree_on_truncated_text(void **state) {
    for (size_t len = 1; len < sizeof(reply); len++) {
        char *bytes = mem_alloc(len);
        memcpy(bytes, reply, len);
        struct slice info = {bytes, len}, rest = info, name, value;
        bool found = false;
        while (!found && info_text_next(&rest, &name, &value))
            found = slice_is(name, "used_memory");
        assert_int_equal(info_text_has(info, "used_memory"), found);
        if (found) assert_true(slice_eq(info_text_field(info, "used_memory"), value));
        mem_free(bytes);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_a_whole_name_matches), cmocka_unit_test(test_empty_and_repeated_fields),
        cmocka_unit_test(test_fields_in_order), cmocka_unit_test(test_parts_of_a_field),
        cmocka_unit_test(test_both_readers_agree_on_truncated_text)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
