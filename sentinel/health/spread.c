/* Notices primaries that have gathered on a machine, and plans the handovers of `torc-ctl spread`. Both use
 * the same candidates, so the notice appears only if the command can help. A machine is a host of the record.
 */
#include "common/base/map.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "common/sites/sites.h"
#include "common/sites/zones.h"
#include "sentinel/health/health.h"
#include "sentinel/health/spread_plan.h"

/* --- the candidates --- */

/* The member's replica-priority, or 0 if it is down or its place rules it out as the primary. */
static int64_t priority_of(const struct health *h, const struct record_group *g,
                           const struct record_member *m) {
    const struct server *s = monitored_find(h->monitored, m->id);
    if (s == NULL || controller_is_sdown(h->controller, m->id) ||
        !controller_observed_state(h->controller, m->id)->guarded || m->leaving || m->standby ||
        sites_is_standby(h->record, m->site))
        return 0;
    if (g->home.site[0] && !sites_is_standby(h->record, g->home.site) && !sites_is_at_home(g, m)) return 0;
    if (m != record_primary(g)) return s->info.priority;
    struct slice text = server_info_field(&s->info, "guard_priority"); /* 0.4.0 does not report it */
    int64_t priority = text.len ? info_text_number(text) : s->info.priority;
    return priority ? priority : INT64_MAX;
}

/* Whether the group would still survive each loss of a machine, zone or site that it survives now. */
static bool is_as_safe(const struct record_group *g, const struct record_member *successor) {
    struct record_group after = *g;
    memcpy(after.primary, successor->id, sizeof(after.primary));
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        const struct failure_domain lost[] = {
            {DOMAIN_MACHINE, m->host}, {DOMAIN_ZONE, m->zone}, {DOMAIN_SITE, m->site}};
        for (size_t i = 0; i < sizeof(lost) / sizeof(*lost); i++)
            if (lost[i].name[0] && domain_group_survival(&after, lost[i], 0) != SURVIVES &&
                domain_group_survival(g, lost[i], 0) == SURVIVES)
                return false;
    }
    return true;
}

/* A primary that is down or away from its home is left to the sentinels. */
static uint64_t successors_of(const struct health *h, const struct record_group *g, bool must_be_ready) {
    int64_t limit = priority_of(h, g, record_primary(g));
    uint64_t successors = 0;
    struct buf ignored = {0};
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        int64_t priority = m == record_primary(g) ? 0 : priority_of(h, g, m);
        if (priority && priority <= limit && is_as_safe(g, m) &&
            (!must_be_ready || controller_may_hand_over(h->controller, m->id, &ignored)))
            successors |= (uint64_t)1 << (m - g->members);
    }
    buf_deinit(&ignored);
    return successors;
}

/* --- the plan --- */

static struct spread_plan present_state(const struct record *r) {
    struct spread_plan p = {.groups = mem_zalloc((r->group_count + 1) * sizeof(*p.groups)),
                            .group_count = r->group_count};
    struct map numbers;
    map_init(&numbers, r->deployment);
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        unsigned *machines = p.groups[i].machines = mem_alloc(g->member_count * sizeof(*machines));
        p.groups[i].primary = (unsigned)(record_primary(g) - g->members);
        for (unsigned k = 0; k < g->member_count; k++) {
            const unsigned *known = map_get(&numbers, slice_of(g->members[k].host));
            machines[k] = known ? *known : p.machine_count++;
            if (known == NULL) map_put(&numbers, slice_of(g->members[k].host), &machines[k]);
        }
    }
    map_deinit(&numbers);
    return p;
}

static void begin_plan(const struct health *h, struct spread_plan *p, bool must_be_ready) {
    for (unsigned i = 0; i < p->group_count; i++) {
        struct spread_group *g = &p->groups[i];
        g->chosen = g->primary;
        g->candidates = (uint64_t)1 << g->primary;
        if (p->machine_count > 1) g->candidates |= successors_of(h, &h->record->groups[i], must_be_ready);
    }
}

static void complete_plan(const struct health *h, struct spread_plan *p, bool must_be_ready) {
    begin_plan(h, p, must_be_ready);
    while (spread_plan_improve(p))
        continue;
}

void health_plan_spread(const struct health *h, struct spread_plan *p, struct buf *obstacle) {
    struct buf why = {0};
    *p = present_state(h->record);
    complete_plan(h, p, false);
    for (unsigned i = 0; i < p->group_count; i++) {
        const struct record_group *g = &h->record->groups[i];
        const struct record_member *m = &g->members[p->groups[i].chosen];
        if (m == record_primary(g) || controller_may_hand_over(h->controller, m->id, &why)) continue;
        buf_printf(obstacle, "%s:%u cannot take over %s: %s", m->host, m->port, g->name, buf_cstr(&why));
        complete_plan(h, p, true);
        break;
    }
    buf_deinit(&why);
}

/* --- the notice --- */

static unsigned primaries_on(const struct record *r, const char *host) {
    unsigned count = 0;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        count += strcmp(record_primary(g)->host, host) == 0;
    return count;
}

void check_spread(const struct health *h, struct findings *out) {
    const struct record *r = h->record;
    const char *crowded = NULL;
    struct spread_plan p = present_state(r);
    begin_plan(h, &p, true);
    (void)spread_plan_improve(&p);
    for (unsigned i = 0; i < p.group_count; i++) {
        if (p.groups[i].chosen == p.groups[i].primary) continue;
        const char *host = record_primary(&r->groups[i])->host;
        if (crowded == NULL || primaries_on(r, host) > primaries_on(r, crowded)) crowded = host;
    }
    spread_plan_deinit(&p);
    if (crowded == NULL) return;
    findings_add(out, FINDING_NOTICE, NULL, "%u of the %u primaries have gathered on the machine %s.",
                 primaries_on(r, crowded), r->group_count, crowded);
    findings_fix(out, "Run 'torc-ctl spread', which evens them out by planned failovers.");
}
