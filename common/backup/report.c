/* Reports pass back and forth between processes, in any order and any number of times. So merging is
 * idempotent: of two events the later one counts, and of two times for one event the earlier one, because
 * each hop makes an event look a little younger. */
#include "common/backup/report.h"
#include "common/base/num.h"
#include "common/metrics/info_text.h"
#include <stdio.h>

#define SECOND_US 1000000
#define AGE_MAX_S 4e9

void backup_event_set(struct backup_event *e, int64_t at_us, struct slice text) {
    size_t len = text.len < sizeof(e->text) ? text.len : sizeof(e->text) - 1;
    for (size_t i = 0; i < len; i++)
        e->text[i] = (char)((unsigned char)text.ptr[i] < ' ' ? ' ' : text.ptr[i]);
    e->text[len] = '\0';
    e->at_us = at_us;
}

static double age_s(const struct backup_event *e, int64_t now_us) {
    int64_t age_ms = now_us > e->at_us ? (now_us - e->at_us) / 1000 : 0;
    return (double)age_ms / 1000;
}

/* The margin is for the time that a backup and its copy take. */
static double max_age_s(const struct backup_report *r) {
    return 1.5 * (double)r->interval_s;
}

/* --- the text --- */

void backup_report_print(const struct backup_report *r, int64_t now_us, struct buf *out) {
    if (r->interval_s == 0) return;
    buf_printf(out, "backup_interval_seconds:%lld\r\nbackup_set_id:%llu\r\nbackup_status:%s\r\n",
               (long long)r->interval_s, (unsigned long long)r->data_set, r->failure.text[0] ? "err" : "ok");
    buf_printf(out, "backup_age_seconds:%.3f\r\nbackup_max_age_seconds:%.1f\r\n", age_s(&r->good, now_us),
               max_age_s(r));
    if (r->good.text[0]) buf_printf(out, "backup_last_good:%s\r\n", r->good.text);
    if (r->failure.text[0])
        buf_printf(out, "backup_failure_age_seconds:%.3f\r\nbackup_failure:%s\r\n",
                   age_s(&r->failure, now_us), r->failure.text);
}

static bool parse_event(struct backup_event *e, struct slice age, struct slice text, int64_t now_us) {
    double seconds;
    if (age.len == 0 || !num_parse_double(age.ptr, age.len, &seconds) || seconds < 0 || seconds > AGE_MAX_S)
        return false;
    backup_event_set(e, now_us - (int64_t)(seconds * SECOND_US), text);
    return true;
}

void backup_report_parse(struct backup_report *r, struct slice info, int64_t now_us) {
    int64_t interval_s = info_text_int(info, "backup_interval_seconds");
    *r = (struct backup_report){0};
    if (interval_s < 1 || interval_s > BACKUP_INTERVAL_MAX_S) return;
    struct slice id = info_text_field(info, "backup_set_id");
    if (id.len == 0 || !num_parse_uint64(id.ptr, id.len, &r->data_set) ||
        !parse_event(&r->good, info_text_field(info, "backup_age_seconds"),
                     info_text_field(info, "backup_last_good"), now_us))
        return;
    parse_event(&r->failure, info_text_field(info, "backup_failure_age_seconds"),
                info_text_field(info, "backup_failure"), now_us);
    r->interval_s = interval_s;
}

/* --- decisions --- */

static void merge_event(struct backup_event *e, const struct backup_event *other) {
    if (strcmp(e->text, other->text) == 0) {
        if (other->at_us < e->at_us) e->at_us = other->at_us;
    } else if (other->text[0] && (e->text[0] == '\0' || other->at_us > e->at_us)) {
        *e = *other;
    }
}

void backup_report_merge(struct backup_report *r, const struct backup_report *other) {
    if (other->interval_s == 0) return;
    if (r->interval_s == 0) *r = *other;
    merge_event(&r->good, &other->good);
    merge_event(&r->failure, &other->failure);
    if (r->good.text[0] && r->good.at_us > r->failure.at_us) r->failure = (struct backup_event){0};
}

/* A planned time counts only if it is a tenth of the interval after the last good backup. So whatever the
 * wall clock does, backups are due at least 0.1 and at most 1.1 intervals apart, and two machines whose
 * clocks differ by less than that tenth do not both serve one planned time. */
bool backup_report_is_due(const struct backup_report *r, int64_t now_us, int64_t wall_us, int64_t offset_s) {
    int64_t interval_us = r->interval_s * SECOND_US;
    int64_t since_planned_us = ((wall_us - offset_s * SECOND_US) % interval_us + interval_us) % interval_us;
    return r->good.text[0] == '\0' || now_us - r->good.at_us >= since_planned_us + interval_us / 10;
}

/* --- findings --- */

struct duration {
    char text[32];
};

static struct duration duration_of(double seconds) {
    static const struct {
        const char *name;
        int seconds;
    } units[] = {{"days", 86400}, {"h", 3600}, {"min", 60}, {"s", 1}};
    struct duration d;
    size_t i = 0;
    while (units[i].seconds > 1 && seconds < 3.0 * units[i].seconds)
        i++;
    snprintf(d.text, sizeof(d.text), "%lld %s", (long long)(seconds / units[i].seconds), units[i].name);
    return d;
}

void backup_report_findings(const struct backup_report *r, int64_t now_us, const char *subject,
                            const char *group, struct findings *out) {
    if (r->interval_s == 0) return;
    bool is_overdue = age_s(&r->good, now_us) > max_age_s(r);
    enum finding_kind kind = is_overdue ? FINDING_PROBLEM : FINDING_NOTICE;
    const char *verdict = is_overdue ? " The next one is overdue." : "";
    struct duration age = duration_of(age_s(&r->good, now_us));
    if (r->good.text[0])
        findings_add(out, kind, group, "The last good backup of %s is %s old: %s.%s", subject, age.text,
                     r->good.text, verdict);
    else
        findings_add(out, kind, group, "There is no good backup of %s since the schedule began %s ago.%s",
                     subject, age.text, verdict);
    if (is_overdue)
        findings_fix(out, "Start 'torc-ctl backup --every' (the unit torc-backup), or read its log. To end "
                          "the schedule, run 'torc-ctl backup --unschedule'.");
    if (r->failure.text[0] == '\0') return;
    findings_add(out, FINDING_PROBLEM, group, "A scheduled backup of %s failed %s ago, %s.", subject,
                 duration_of(age_s(&r->failure, now_us)).text, r->failure.text);
    findings_fix(out, "Remove the cause. 'torc-ctl backup --every' tries again by itself, and sooner if you "
                      "restart it.");
}
