/* It asks no process, because monitoring runs `check` often. */
#include "ctl/deployment/placement.h"
#include "common/sites/standby.h"
#include "common/sites/zones.h"
#include "ctl/deployment/layout.h"

static bool is_same(const char *recorded, const char *given) {
    return strcmp(recorded, given ? given : "") == 0;
}

/* A site is also the zone of a process that has none. */
static bool is_place_of(const struct deployment_machine *m, const char *zone, const char *site) {
    return is_same(site, m->site) && (is_same(zone, m->zone) || (m->zone == NULL && is_same(zone, m->site)));
}

static bool process_matches(const struct deployment *d, const struct view *v,
                            const struct layout_process *p) {
    if (p->kind != PROCESS_SERVER) {
        const struct record_sentinel *s = record_sentinel(&v->record, slice_of(p->id));
        return s == NULL || is_place_of(&d->machines[p->machine], s->zone, s->site);
    }
    const struct record_group *g = &v->record.groups[p->group];
    const struct record_member *m = record_member(g, slice_of(p->id));
    const struct member_view *state = view_members(v, g) + (m - g->members);
    bool is_barred = state->known && !state->primary && !m->standby && !state->may_be_promoted;
    return !is_barred && is_place_of(&d->machines[p->machine], m->zone, m->site);
}

static bool group_matches(const struct deployment *d, const struct record *r, const struct record_group *g,
                          const struct record_home *home) {
    return g->acks == d->acks && record_acks_from(g) == deployment_acks_from(d, home) &&
           is_same(g->home.site, home->site) && g->home.only == home->only &&
           standby_limit_quorum(r, record_setting_number(g, "quorum", 0)) <= d->sentinels / 2 + 1;
}

static bool matches(const struct deployment *d, const struct view *v) {
    struct layout l;
    struct buf ignored = {0};
    bool ok = layout_compute(&l, d, &v->record, &ignored) && !layout_has_changes(&l) &&
              is_same(v->record.standby, d->standby);
    for (unsigned i = 0; ok && i < l.group_count; i++)
        ok = group_matches(d, &v->record, &v->record.groups[i], &l.groups[i].home);
    for (unsigned i = 0; ok && i < l.process_count; i++)
        ok = process_matches(d, v, &l.processes[i]);
    layout_deinit(&l);
    buf_deinit(&ignored);
    return ok;
}

void placement_accept(const struct deployment *d, struct view *v) {
    struct findings *found = &v->findings;
    if (findings_first(found, FINDING_PLACEMENT) == NULL || !matches(d, v)) return;
    for (struct finding *f = found->all; f < found->all + found->count; f++) {
        if (f->kind != FINDING_PLACEMENT) continue;
        f->kind = FINDING_NOTICE;
        found->problem_count--;
    }
}
