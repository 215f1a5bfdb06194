/* Users as other servers describe them, and refusals of several logs. */
#include "common/acl/acl_log.h"
#include "common/acl/users.h"
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* What becomes of one line of ACL LIST. */
static void becomes(const char *line, const char *wanted) {
    struct users users = {0};
    struct buf text = {0};
    users_import(&users, slice_of(line));
    users_describe(&users, &text);
    assert_string_equal(buf_cstr(&text), wanted);
    buf_deinit(&text);
    users_clear(&users);
}

static void lists_of_all_versions(void **state) {
    becomes("user default on nopass ~* +@all", /* 6.0, which has no rules of channels */
            "user default on nopass sanitize-payload ~* &* +@all\n");
    becomes("user a on nopass ~x* &* -@all +get", "user a on nopass sanitize-payload ~x* &* -@all +get\n");
    becomes("user a off sanitize-payload ~x* resetchannels &c -@all +get (%R~y resetchannels -@all +set)",
            "user a off sanitize-payload ~x* resetchannels &c -@all +get (%R~y resetchannels -@all +set)\n");
}

static void what_is_unknown_allows_nothing(void **state) {
    becomes("user a on nopass ~* &* -@all +json.get +get +@search",
            "user a on nopass sanitize-payload ~* &* -@all +get\n");
    becomes("user a on nopass ~* &* +@all -json.set", "user a on nopass sanitize-payload ~* &* +@all\n");
    becomes("user a on nopass ~* &* +@all -@search +get",
            "user a on nopass sanitize-payload ~* &* -@all +get\n");
    becomes("user a on nopass ~* &* +@all databases=1", "user a on nopass sanitize-payload ~* &* -@all\n");
    becomes("user a on nopass ~* &* +@all (~a", "user a on nopass sanitize-payload ~* &* -@all\n");
    becomes("user a on nopass ~a &* -@all +get (~b resetchannels +@search)",
            "user a on nopass sanitize-payload ~a &* -@all +get\n");
}

static void what_is_no_user_is_none(void **state) {
    becomes("", "");
    becomes("user", "");
    becomes("role a on", "");
}

/* A file that was saved loads again, whatever the rules were. */
static void what_is_allowed_can_be_written(void **state) {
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

static void refuse(struct acl_log *r, const char *object, int64_t now_ms) {
    struct acl_denial refusal = {
        .reason = DENIED_KEY, .object = slice_of(object), .user = SLICE("u"), .client = SLICE("c")};
    acl_log_add(r, &refusal, now_ms, 10);
}

static void logs_become_one(void **state) {
    struct acl_log one, other, all;
    acl_log_init(&one);
    acl_log_init(&other);
    acl_log_init(&all);
    refuse(&one, "a", 1000);
    refuse(&one, "b", 3000);
    refuse(&other, "c", 2000);
    refuse(&other, "a", 4000);  /* the same as the first */
    refuse(&other, "b", 99000); /* more than a minute later, which is another one */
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
        cmocka_unit_test(lists_of_all_versions), cmocka_unit_test(what_is_unknown_allows_nothing),
        cmocka_unit_test(what_is_no_user_is_none), cmocka_unit_test(what_is_allowed_can_be_written),
        cmocka_unit_test(logs_become_one)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
