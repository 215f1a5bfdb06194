/* Reports the results that `torc-ctl verify` has stored on the servers. A replica is called equal only on its
 * own stored result, which a restart and a sync erase. Nothing is said about a group without any result. */
#include "common/metrics/info_text.h"
#include "sentinel/health/health.h"

static int64_t number_of(const struct server *s, const char *field) {
    return info_text_number(server_info_field(&s->info, field));
}

static bool has_result(const struct server *s, const char *result) {
    return slice_is(server_info_field(&s->info, "verify_status"), result);
}

static bool report_bad_result(const struct record_group *g, const struct server *s, struct findings *out) {
    long long age_s = number_of(s, "verify_age_seconds");
    if (has_result(s, "differs")) {
        findings_add(out, FINDING_PROBLEM, g->name,
                     "The data of %s:%u differed from its primary's when it was verified %lld s ago.",
                     s->host, s->port, age_s);
        findings_fix(out, "Run 'torc-ctl verify --group %s --repair'.", g->name);
    } else if (has_result(s, "failed")) {
        findings_add(out, FINDING_PROBLEM, g->name, "The data of %s:%u could not be verified %lld s ago.",
                     s->host, s->port, age_s);
        findings_fix(out, "Run 'torc-ctl verify --group %s', which says why.", g->name);
    } else {
        return false;
    }
    return true;
}

void check_copies(const struct health *h, const struct record_group *g, struct findings *out) {
    unsigned equal = 0;
    long long oldest_s = 0;
    bool any = false, overdue = false;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        const struct server *s = monitored_find(h->monitored, m->id);
        if (s == NULL || !server_is_up(s) || report_bad_result(g, s, out) || !has_result(s, "equal"))
            continue;
        int64_t age_s = number_of(s, "verify_age_seconds"), valid_s = number_of(s, "verify_valid_seconds");
        any = true;
        overdue |= valid_s && age_s > valid_s;
        equal += m != record_primary(g);
        if (age_s > oldest_s) oldest_s = age_s;
    }
    if (!any || g->member_count == 1) return;
    if (overdue) {
        findings_add(out, FINDING_PROBLEM, g->name, "The scheduled verification of %s last ran %lld s ago.",
                     g->name, oldest_s);
        findings_fix(out, "Start 'torc-ctl verify --every SECONDS' again, or end the schedule by running "
                          "'torc-ctl verify' once.");
        return;
    }
    findings_add(out, FINDING_NOTICE, g->name, "%u of %u replicas of %s were verified as equal %lld s ago.",
                 equal, g->member_count - 1, g->name, oldest_s);
    if (equal < g->member_count - 1) findings_fix(out, "Run 'torc-ctl verify --group %s'.", g->name);
}
