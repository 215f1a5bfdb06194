/* The record's lines about a standby site, and the steps in which marks change. */
#include "sentinel/record/changes.h"
#include "sentinel/record/standby_changes.h"
#include "tests/unit/support/test.h"

#define ID(digit)             digit "000000000000000000000000000000000000000"
#define SENTINEL(digit, site) "sentinel " ID(digit) " s:" digit "\nsentinel-site " ID(digit) " " site "\n"
#define MEMBER(digit, site)   "member g " ID(digit) " h:" digit "\nsite g " ID(digit) " " site "\n"

static const char *const two_sites[] = {
    "version 5\n",       SENTINEL("1", "eu"),
    SENTINEL("2", "us"), "group g epoch 1 primary " ID("3") " acks 0 changed 5\n",
    MEMBER("3", "eu"),   MEMBER("4", "us")};

static struct record r;
static struct buf why;

/* Prints the record and parses it again, with these lines at its end. */
static bool reread(const char *more) {
    struct buf text = {0};
    if (r.version) record_print(&r, &text);
    buf_append_str(&text, more);
    bool valid = record_parse(&r, buf_slice(&text), &why);
    buf_deinit(&text);
    return valid;
}

static void settle(void) {
    assert_false(record_settle_marks(&r, "g", 1, r.groups->changed - 1, &why));
    assert_true(record_settle_marks(&r, "g", 1, r.groups->changed, &why));
    assert_true(reread(""));
}

static int set_up(void **state) {
    for (size_t i = 0; i < sizeof(two_sites) / sizeof(*two_sites); i++)
        buf_append_str(&why, two_sites[i]);
    return !(reread(buf_cstr(&why)) && record_set_standby(&r, "us", &why) && reread(""));
}

static int tear_down(void **state) {
    record_deinit(&r);
    buf_deinit(&why);
    return 0;
}

static void a_mark_takes_two_steps(void **state) {
    settle();
    assert_false(record_ack_counts(r.groups, &r.groups->members[1]));
    assert_int_equal(record_active_replicas(r.groups), 1);
    settle();
    assert_int_equal(record_active_replicas(r.groups), 0);
    assert_true(standby_is_settled(&r, r.groups));
}

static void a_new_member_counts_once_it_is_known_to_be_at_the_main_site(void **state) {
    settle();
    settle();
    assert_true(record_add_replica(&r, "g", ID("5"), "h", 5, &why));
    assert_false(record_marks_are_due(&r, r.groups, 1, r.groups->changed));
    assert_int_equal(record_active_replicas(r.groups), 0);
    assert_true(record_set_member_site(&r, "g", ID("5"), "eu", &why));
    assert_true(record_settle_marks(&r, "g", 1, 0, &why));
    assert_int_equal(record_active_replicas(r.groups), 1);
    assert_true(record_primary_may_be_alone(r.groups, r.version - 1));
}

static void a_standby_sentinel_is_replaced_by_its_address_or_forgotten(void **state) {
    struct record_sentinel s = {.id = ID("6"), .host = "s", .port = 1, .site = "us"};
    assert_false(record_add_standby_sentinel(&r, &s, &why));
    s.port = 2;
    assert_true(record_add_standby_sentinel(&r, &s, &why) && reread(""));
    assert_int_equal(r.standby_sentinel_count, 1);
    assert_string_equal(r.standby_sentinels[0].site, "us");
    assert_true(record_forget_sentinel(&r, s.id, &why));
    assert_int_equal(r.sentinel_count + r.standby_sentinel_count, 1);
    assert_false(record_set_standby(&r, "eu", &why));
}

static void outdated_marks_are_dropped_and_invalid_ones_refused(void **state) {
    assert_true(reread("standby-member g " ID("3") "\nstandby-member gone " ID("9") "\n"));
    assert_int_equal(record_active_replicas(r.groups), 1);
    assert_false(reread("standby-member g " ID("4") " soon\n"));
}

static void a_forced_failover_to_the_standby_marks_the_main_site(void **state) {
    settle();
    settle();
    struct record_promotion p = {.group = "g",
                                 .primary = ID("4"),
                                 .run = ID("7"),
                                 .epoch = 1,
                                 .changed = r.groups->changed,
                                 .configuration = r.configuration,
                                 .loss = LOSS_FORCED};
    assert_true(record_promote(&r, &p, &why));
    assert_true(r.groups->members[0].standby);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(a_mark_takes_two_steps),
        TEST(a_new_member_counts_once_it_is_known_to_be_at_the_main_site),
        TEST(a_standby_sentinel_is_replaced_by_its_address_or_forgotten),
        TEST(outdated_marks_are_dropped_and_invalid_ones_refused),
        TEST(a_forced_failover_to_the_standby_marks_the_main_site),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
