/* The record's lines about sites. */
#include "common/sites/sites.h"
#include "tests/unit/support/test.h"

#define ID(digit) "000000000000000000000000000000000000000" #digit

/* clang-format off */
static const char sample[] =
    "version 3\nconfiguration 1\n"
    "sentinel " ID(9) " s:1\nsentinel-site " ID(9) " asia\n"
    "round-trip eu us 80\nround-trip asia eu 200\n"
    "group g epoch 1 primary " ID(1) " acks 1 changed 2\n"
    "member g " ID(1) " h:1\nzone g " ID(1) " a\nsite g " ID(1) " eu\n"
    "member g " ID(2) " h:2\nzone g " ID(2) " b\nsite g " ID(2) " eu\n"
    "member g " ID(3) " h:3\nzone g " ID(3) " c\nsite g " ID(3) " us\n"
    "home g eu\nsetting g acks-zone other-site 2\nslots g 0-16383\n"
    "pins eu:*\npin-home eu:* eu only\n";
/* clang-format on */

static struct record r;
static struct buf text, error;

static bool parses_with(const char *line) {
    buf_clear(&text);
    buf_printf(&text, "%s%s", sample, line);
    return record_parse(&r, buf_slice(&text), &error);
}

static const char *printed(void) {
    buf_clear(&text);
    record_print(&r, &text);
    return buf_cstr(&text);
}

static void lines_are_read_and_printed(void **state) {
    assert_true(
        parses_with("home removed eu\nsite g " ID(4) " mars\n")); /* as an older sentinel leaves them */
    assert_string_equal(printed(), sample);
    assert_int_equal(sites_list(&r).count, 3);
    assert_int_equal(sites_round_trip_us(&r, "us", "eu"), 80000);
    assert_false(record_ack_counts(r.groups, &r.groups->members[1]));
    assert_true(record_ack_counts(r.groups, &r.groups->members[2]));
    assert_non_null(sites_slot_conflict(&r, r.pins.all[0].slot, r.groups));
    assert_true(parses_with("standby asia\n"));
    assert_int_equal(sites_active_round_trip_us(&r), 80000);
    assert_int_equal(sites_longest_round_trip_us(&r), 200000);
}

static void invalid_lines_are_rejected(void **state) {
    static const char *const lines[] = {"round-trip us eu 1", "round-trip a a 1", "round-trip a b 2001",
                                        "round-trip a b",     "home g",           "home g eu always",
                                        "pin-home eu:* us",   "pin-home eu us",   "standby a,b"};
    for (size_t i = 0; i < sizeof(lines) / sizeof(*lines); i++)
        if (parses_with(lines[i])) fail_msg("accepted: %s", lines[i]);
}

static void what_is_accepted_can_be_read_again(void **state) {
    for (size_t at = 0; at < sizeof(sample) - 1; at++)
        for (const char *byte = " \n*"; *byte; byte++) {
            char damaged[sizeof(sample)];
            memcpy(damaged, sample, sizeof(sample));
            damaged[at] = *byte;
            if (record_parse(&r, slice_of(damaged), &error))
                assert_true(record_parse(&r, slice_of(printed()), &error));
        }
}

static int tear_down(void **state) {
    record_deinit(&r);
    buf_deinit(&text);
    buf_deinit(&error);
    return 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lines_are_read_and_printed),
        cmocka_unit_test(invalid_lines_are_rejected),
        cmocka_unit_test(what_is_accepted_can_be_read_again),
    };
    return cmocka_run_group_tests(tests, NULL, tear_down);
}
