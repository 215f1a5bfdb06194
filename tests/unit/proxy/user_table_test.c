/* Logins and permissions when the users of several shards are combined. */
#include "commands/command_ids.h"
#include "proxy/users/user_table.h"
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define ALICE "user alice on nopass resetchannels ~a* -@all +get\n"
#define ADMIN "user admin on nopass ~* &* +@all\n"

/* Builds a reply to ACL LIST from lines of text. */
static void list(struct buf *reply, const char *lines) {
    unsigned count = 0;
    for (const char *at = lines; *at; at++)
        count += *at == '\n';
    buf_printf(reply, "*%u\r\n", count);
    for (const char *at = lines, *end; *at; at = end + 1) {
        end = strchr(at, '\n');
        buf_printf(reply, "$%d\r\n%.*s\r\n", (int)(end - at), (int)(end - at), at);
    }
}

static const struct user_table *of(const char *one, const char *other) {
    struct buf replies[2] = {0};
    list(&replies[0], one);
    list(&replies[1], other);
    struct slice slices[] = {buf_slice(&replies[0]), buf_slice(&replies[1])};
    const struct user_table *r = user_table_create(slices, 2);
    buf_deinit(&replies[0]);
    buf_deinit(&replies[1]);
    return r;
}

static enum denied get(const struct user_entry *m, const char *key) {
    struct slice argv[] = {SLICE("GET"), slice_of(key)};
    const struct acl_user *by;
    return user_entry_check(m, command_by_id(CMD_GET), argv, 2, 0, &by).denied;
}

static void shards_that_agree(void **state) {
    const struct user_table *r = of(ADMIN ALICE, ADMIN ALICE);
    const struct user_entry *alice = user_table_find(r, SLICE("alice"));
    assert_int_equal(r->list_count, 1);
    assert_int_equal(alice->view_count, 1);
    assert_true(user_table_find(r, SLICE("admin"))->unrestricted && !alice->unrestricted);
    assert_true(user_entry_may_log_in(alice, SLICE("x")) && user_entry_needs_no_password(alice));
    assert_int_equal(get(alice, "a1"), DENIED_NOTHING);
    assert_int_equal(get(alice, "b"), DENIED_KEY);
    assert_null(user_table_find(r, SLICE("bob")));
    assert_null(user_table_disputed(r, ""));
    user_table_return(&r);
}

static void permissions_are_intersected(void **state) {
    const struct user_table *r = of(ADMIN ALICE, "user alice on nopass resetchannels ~*b -@all +get\n"
                                                 "user admin on nopass ~* &* +@all -@write\n");
    const struct user_entry *alice = user_table_find(r, SLICE("alice"));
    assert_false(user_table_find(r, SLICE("admin"))->unrestricted);
    assert_int_equal(alice->view_count, 2);
    assert_int_equal(get(alice, "ab"), DENIED_NOTHING);
    assert_int_equal(get(alice, "a"), DENIED_KEY);
    assert_int_equal(get(alice, "b"), DENIED_KEY);
    assert_string_equal(user_table_disputed(r, "")->name, "admin");
    assert_string_equal(user_table_disputed(r, "admin")->name, "alice");
    user_table_return(&r);
}

static void user_missing_on_a_shard_is_denied(void **state) {
    for (int turn = 0; turn < 2; turn++) {
        const struct user_table *r = turn ? of(ADMIN ALICE, ADMIN) : of(ADMIN, ADMIN ALICE);
        const struct user_entry *alice = user_table_find(r, SLICE("alice"));
        assert_false(user_entry_may_log_in(alice, SLICE("x")));
        assert_int_equal(get(alice, "a"), DENIED_COMMAND);
        assert_true(user_table_find(r, SLICE("admin"))->unrestricted);
        user_table_return(&r);
    }
}

static void empty_and_truncated_replies(void **state) {
    const struct user_table *r = user_table_create(NULL, 0);
    assert_null(user_table_find(r, SLICE("default")));
    user_table_return(&r);
    r = user_table_create((struct slice[]){SLICE("*0\r\n"), SLICE("*2\r\n$3\r\nuse")}, 2);
    assert_int_equal(r->count, 0);
    user_table_return(&r);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(shards_that_agree), cmocka_unit_test(permissions_are_intersected),
        cmocka_unit_test(user_missing_on_a_shard_is_denied), cmocka_unit_test(empty_and_truncated_replies)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
