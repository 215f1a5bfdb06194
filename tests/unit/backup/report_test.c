/* The report of scheduled backups: when one is due, and what survives its way between processes. */
#include "common/backup/report.h"
#include "tests/unit/support/test.h"
#include <string.h>

#define SECOND_US ((int64_t)1000000)
#define HOUR_US   (3600 * SECOND_US)
#define DAY_US    (24 * HOUR_US)

static struct backup_report daily(int64_t good_us, const char *place) {
    struct backup_report r = {.interval_s = 86400, .data_set = 7};
    backup_event_set(&r.good, good_us, slice_of(place));
    return r;
}

static void each_day_has_one_backup_at_its_time(void **state) {
    struct backup_report r = daily(0, "");
    unsigned count = 0;
    for (int64_t now_us = 12 * HOUR_US; now_us < 30 * DAY_US; now_us += 29 * SECOND_US) {
        if (!backup_report_is_due(&r, now_us, now_us, 3 * HOUR_US / SECOND_US)) continue;
        if (count++) assert_in_range(now_us % DAY_US, 3 * HOUR_US, 3 * HOUR_US + 29 * SECOND_US);
        r = daily(now_us, "place");
    }
    assert_int_equal(count, 30);
}

static void no_clock_causes_a_storm_or_a_gap(void **state) {
    struct backup_report r = daily(0, "place");
    for (int64_t wall_us = -2 * DAY_US; wall_us < 2 * DAY_US; wall_us += 61 * SECOND_US) {
        assert_false(backup_report_is_due(&r, DAY_US / 10 - 1, wall_us, 0));
        assert_true(backup_report_is_due(&r, DAY_US + DAY_US / 10, wall_us, 0));
    }
}

static void delays_make_no_backup_younger(void **state) {
    struct backup_report r = daily(0, "a\r\nbackup_status:err"), back;
    struct buf text = {0};
    for (int64_t now_us = HOUR_US; now_us < DAY_US; now_us += HOUR_US) {
        buf_clear(&text);
        backup_report_print(&r, now_us, &text);
        backup_report_parse(&back, buf_slice(&text), now_us + 5 * SECOND_US);
        assert_string_equal(back.good.text, "a  backup_status:err");
        backup_report_merge(&back, &r);
        r = back;
    }
    assert_int_equal(r.good.at_us, 0);
    buf_deinit(&text);
}

static void only_a_later_good_backup_ends_a_failure(void **state) {
    struct backup_report r = daily(0, "first"), earlier = daily(HOUR_US, "second"),
                         later = daily(3 * HOUR_US, "third");
    backup_event_set(&r.failure, 2 * HOUR_US, SLICE("full"));
    backup_report_merge(&r, &earlier);
    assert_string_equal(r.good.text, "second");
    assert_string_equal(r.failure.text, "full");
    backup_report_merge(&later, &r);
    assert_string_equal(later.good.text, "third");
    assert_string_equal(later.failure.text, "");
}

static void impossible_ages_are_no_report(void **state) {
    static const char *const ages[] = {"", "-1", "inf", "nan", "1e300", "soon"};
    for (size_t i = 0; i < sizeof(ages) / sizeof(ages[0]); i++) {
        struct backup_report r;
        struct buf text = {0};
        buf_printf(&text, "backup_interval_seconds:5\nbackup_set_id:1\nbackup_age_seconds:%s\n", ages[i]);
        backup_report_parse(&r, buf_slice(&text), 0);
        assert_int_equal(r.interval_s, 0);
        buf_deinit(&text);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_day_has_one_backup_at_its_time),
        cmocka_unit_test(no_clock_causes_a_storm_or_a_gap),
        cmocka_unit_test(delays_make_no_backup_younger),
        cmocka_unit_test(only_a_later_good_backup_ends_a_failure),
        cmocka_unit_test(impossible_ages_are_no_report),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
