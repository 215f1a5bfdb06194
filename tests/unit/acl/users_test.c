/* Importing users from other servers' ACL LIST, and merging several ACL logs. */
#include "common/acl/acl_log.h"
#include "common/acl/users.h"
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* Imports one line of ACL LIST and checks the resulting user. */
static void assert_imports_as(const char *line, const char *wanted) {
    struct users users = {0};
    struct buf text = {0};
    users_import(&users, slice_of(line));
    users_describe(&users, &text);
    assert_string_equal(buf_cstr(&text), wanted);
    buf_deinit(&text);
    users_clear(&users);
}

static void imports_acl_list_of_every_version(void **state) {
    assert_imports_as("user default on nopass ~* +@all", /* Redis 6.0, which has no channel rules */
                      "user default on nopass sanitize-payload ~* &* +@all\n");
    assert_imports_as("user a on nopass ~x* &* -@all +get",
                      "user a on nopass sanitize-payload ~x* &* -@all +get\n");
    assert_imports_as(
        "user a off sanitize-payload ~x* resetchannels &c -@all +get (%R~y resetchannels -@all +set)",
        "user a off sanitize-payload ~x* resetchannels &c -@all +get (%R~y resetchannels -@all +set)\n");
}

static void unknown_rules_grant_nothing(void **state) {
    assert_imports_as("user a on nopass ~* &* -@all +other.get +get +@other",
                      "user a on nopass sanitize-payload ~* &* -@all +get\n");
    assert_imports_as("user a on nopass ~* &* +@all -other.set",
                      "user a on nopass sanitize-payload ~* &* +@all\n");
    assert_imports_as("user a on nopass ~* &* +@all -@other +get",
                      "user a on nopass sanitize-payload ~* &* -@all +get\n");
    assert_imports_as("user a on nopass ~* &* +@all databases=1",
                      "user a on nopass sanitize-payload ~* &* -@all\n");
    assert_imports_as("user a on nopass ~* &* +@all (~a", "user a on nopass sanitize-payload ~* &* -@all\n");
    assert_imports_as("user a on nopass ~a &* -@all +get (~b resetchannels +@other)",
                      "user a on nopass sanitize-payload ~a &* -@all +get\n");
}

static void other_lines_are_ignored(void **state) {
    assert_imports_as("", "");
    assert_imports_as("user", "");
    assert_imports_as("group a on", "");
    assert_imports_as("role a +get on", "role a &* -@all\n");
}

/* Every accepted rule can be saved and loaded again. */
static void accepted_rules_can_be_saved(void **state) {
    struct acl_user *u = acl_user_create(SLICE("a"), true);
    struct buf text = {0};
    assert_non_null(acl_user_rule(u, SLICE("(+get ~a))"), true));
    assert_non_null(acl_user_rule(u, SLICE("+select|0\0x"), true));
    assert_null(acl_user_rule(u, SLICE("%W~a"), true));
    assert_null(acl_user_rule(u, SLICE("%RW~*"), true));
    acl_user_describe(u, &text);
    assert_string_equal(buf_cstr(&text), "user a off sanitize-payload ~* &* -@all");
    buf_deinit(&text);
    acl_user_destroy(u);
}

/* --- ACL LOG --- */

static void deny(struct acl_log *r, const char *object, int64_t now_ms) {
    struct acl_denial denial = {
        .reason = DENIED_KEY, .object = slice_of(object), .user = SLICE("u"), .client = SLICE("c")};
    acl_log_add(r, &denial, now_ms, 10);
}

static void logs_are_merged(void **state) {
    struct acl_log one, other, all;
    acl_log_init(&one);
    acl_log_init(&other);
    acl_log_init(&all);
    deny(&one, "a", 1000);
    deny(&one, "b", 3000);
    deny(&other, "c", 2000);
    deny(&other, "a", 4000);  /* repeats the first denial */
    deny(&other, "b", 99000); /* more than a minute later, so a new entry */
    acl_log_merge(&all, &one);
    acl_log_merge(&all, &other);
    assert_int_equal(all.count, 4);
    struct resp_pool pool;
    struct resp_writer w;
    struct buf text = {0};
    resp_pool_init(&pool);
    resp_writer_init(&w, &pool);
    acl_log_reply(&all, &w, 10, 100000);
    resp_writer_move(&w, &text);
    const char *at = buf_cstr(&text);
    static const char *const order[] = {"$6\r\nobject\r\n$1\r\nb", "$6\r\nobject\r\n$1\r\na",
                                        "$6\r\nobject\r\n$1\r\nb", "$6\r\nobject\r\n$1\r\nc"};
    for (size_t i = 0; i < sizeof(order) / sizeof(order[0]); i++) {
        at = strstr(at, order[i]);
        assert_non_null(at);
        at++;
    }
    assert_non_null(strstr(buf_cstr(&text), "$5\r\ncount\r\n:2\r\n"));
    buf_deinit(&text);
    resp_writer_deinit(&w);
    resp_pool_deinit(&pool);
    acl_log_clear(&one);
    acl_log_clear(&other);
    acl_log_clear(&all);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(imports_acl_list_of_every_version), cmocka_unit_test(unknown_rules_grant_nothing),
        cmocka_unit_test(other_lines_are_ignored), cmocka_unit_test(accepted_rules_can_be_saved),
        cmocka_unit_test(logs_are_merged)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
