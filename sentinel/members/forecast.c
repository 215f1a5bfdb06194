/* The member with the most data wins a takeover, so writes must work with each candidate as the primary. */
#include "sentinel/members/forecast.h"
#include "common/health/refusals.h"
#include "common/metrics/info_text.h"
#include "common/record/applied.h"
#include <stdio.h>

static void check_candidate(struct write_prospect *p, const struct monitored *mon, struct findings *out) {
    const struct record_member *m = p->primary;
    const struct server *s = monitored_find(mon, m->id);
    char title[RECORD_HOST_MAX + RECORD_NAME_MAX + 40];
    if (s == NULL || s->info.text.len == 0 || s->info_error[0]) {
        findings_add(out, FINDING_PROBLEM, p->group->name, "The options of %s:%u are not known.", m->host,
                     m->port);
        findings_fix(out, "Run 'torc-ctl check', which says why INFO fails there.");
    }
    struct slice info = s ? buf_slice(&s->info.text) : SLICE("");
    p->needs = write_needs_read(info);
    if (s &&
        !info_text_has(info, "promise_replicas_max")) /* an older release tells only its lowest promise */
        p->needs.replicas[NEED_PROMISE] = (unsigned)s->beat.promised;
    write_needs_find_all(p, out);
    snprintf(title, sizeof(title), "As the primary of %s, %s:%u", p->group->name, m->host, m->port);
    refusals_find_as_primary(info, title, p->group->name, out);
    if (__builtin_popcountll(p->working) > 1 && info_text_is(info, "guard_replication_login", "rejected")) {
        findings_add(out, FINDING_PROBLEM, p->group->name, "%s rejects the login of its replicas.", title);
        findings_fix(out, "Give it the user and the password that its own masteruser and masterauth name.");
    }
}

static void check_group(const struct rebuild *plan, const struct record_group *g, const struct monitored *mon,
                        struct findings *out) {
    struct write_prospect p = {.group = g};
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        if (rebuild_is_candidate(plan, m)) {
            p.working |= (uint64_t)1 << i;
        } else if (strcmp(m->site, plan->site) == 0) {
            findings_add(out, FINDING_PROBLEM, g->name, "The sentinel gets no record from %s:%u of %s.",
                         m->host, m->port, g->name);
            findings_fix(out, "Check the connection, and the sentinel's password for the servers.");
        }
    }
    for (unsigned i = 0; i < g->member_count; i++) {
        p.primary = &g->members[i];
        if (p.working >> i & 1) check_candidate(&p, mon, out);
    }
}

void forecast_takeover(struct rebuild *plan, const struct monitored *mon, struct findings *out) {
    const struct record *r = rebuild_newest(plan);
    out->has_file = applied_text(r).len > 0;
    for (unsigned i = 0; i < r->group_count; i++)
        check_group(plan, &r->groups[i], mon, out);
}
