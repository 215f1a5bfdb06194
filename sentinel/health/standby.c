/* Checks that the standby site has what a takeover needs, and that the main site does not depend on it. The
 * standby's servers are checked like all replicas (servers.c). */
#include "common/sites/standby.h"
#include "sentinel/health/health.h"

static void check_from_standby(const struct health *h, struct findings *out) {
    const struct record *r = h->record;
    unsigned reached = 0;
    for (unsigned i = 0; i < r->sentinel_count; i++) {
        const struct peer *p = peers_find(h->peers, slice_of(r->sentinels[i].id));
        reached += p && !p->down;
    }
    if (reached > r->sentinel_count / 2) return;
    findings_add(out, FINDING_NO_FAILOVER, NULL,
                 "This sentinel is at the standby site, and reaches only %u of the main site's %u sentinels.",
                 reached, r->sentinel_count);
    findings_fix(out,
                 "Check the link between the sites. If the main site is lost, run 'torc-ctl takeover %s'.",
                 r->standby);
}

static void check_sentinels(const struct health *h, struct findings *out) {
    const struct record *r = h->record;
    if (r->standby_sentinel_count < 3) {
        findings_add(out, r->standby_sentinel_count ? FINDING_NOTICE : FINDING_PROBLEM, NULL,
                     "The standby site %s has %u of the three sentinels that it needs as the main site.",
                     r->standby, r->standby_sentinel_count);
        findings_fix(out, "Start more there, with 'site %s'.", r->standby);
        findings_fix_with_file(out, "Set 'sentinels: 3'" FIX_THEN_UP_AND_APPLY);
    }
    const struct record_sentinel *s;
    for (unsigned i = 0; (s = standby_any_sentinel(r, i)); i++) {
        if (i < r->sentinel_count && sites_is_standby(r, s->site)) {
            findings_add(out, FINDING_PROBLEM, NULL,
                         "The sentinel %s:%u votes, but has moved to the standby site.", s->host, s->port);
            findings_fix(out, "Send 'SENTINEL FORGET %s', and restart it with an empty 'dir'.", s->id);
        } else if (i >= r->sentinel_count && !controller_hears_standby(h->controller, s->id)) {
            findings_add(out, FINDING_PROBLEM, NULL, "The standby sentinel %s:%u does not answer.", s->host,
                         s->port);
            findings_fix(out, "Start it. If it is permanently lost, send 'SENTINEL FORGET %s'.", s->id);
            findings_fix_with_file(out, FIX_START_ON_HOST, s->host);
        }
    }
}

bool health_only_standby_has_data(const struct health *h, const struct record_group *g) {
    unsigned active_copies = 0, standby_copies = 0;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
        if (!controller_is_sdown(h->controller, m->id) &&
            controller_observed_state(h->controller, m->id)->offset)
            ++*(m->standby ? &standby_copies : &active_copies);
    return active_copies == 0 && standby_copies && !controller_is_standby(h->controller);
}

static void check_members(const struct health *h, const struct record_group *g, struct findings *out) {
    const struct record *r = h->record;
    unsigned at_standby = 0;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        at_standby += sites_is_standby(r, m->site);
        if (m->site[0]) continue;
        findings_add(out, FINDING_PROBLEM, g->name,
                     "The site of %s:%u is not known, so it may not be promoted.", m->host, m->port);
        findings_fix(out, "Run 'CONFIG SET site NAME' on it.");
        findings_fix_with_file(out, "Give its machine a 'site'" FIX_THEN_APPLY);
    }
    if (health_only_standby_has_data(h, g)) {
        findings_add(out, FINDING_NO_FAILOVER, g->name, "Only standby servers of %s answer and have data.",
                     g->name);
        findings_fix(out, "Start the others. If their data is lost, run 'torc-ctl failover %s --force'.",
                     g->name);
    }
    if (at_standby == 0) {
        findings_add(out, g->home.only ? FINDING_NOTICE : FINDING_PROBLEM, g->name,
                     "%s has no server at the standby site %s.", g->name, r->standby);
        if (!g->home.only) {
            findings_fix(out, "Start one there and run 'torc-ctl add %s HOST:PORT'.", g->name);
            findings_fix_with_file(out,
                                   "List a machine of that site and enough 'replicas'" FIX_THEN_UP_AND_APPLY);
        }
    } else if (!standby_is_settled(r, g)) {
        findings_add(out, FINDING_PROBLEM, g->name,
                     sites_is_standby(r, record_primary(g)->site)
                         ? "The primary of %s is still at the standby site %s."
                         : "The quorums of %s are not yet those for the standby site %s.",
                     g->name, r->standby);
        findings_fix(out,
                     "That ends by itself once it takes writes, and %u of its servers at the main site are "
                     "less than a second behind.",
                     record_election_acks(g) + 1);
        struct buf why = {0};
        if (controller_handover_ends_operation(h->controller, g->name, &why))
            findings_fix(out, "Wait: %s.", buf_cstr(&why));
        buf_deinit(&why);
    }
}

/* By the heartbeats, for a sentinel that does not run the failover. Their offsets count PINGs too. */
static bool standby_seems_ahead(const struct health *h, const struct record_group *g) {
    uint64_t main_offset = 0, standby_offset = 0;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        if (controller_is_sdown(h->controller, m->id)) continue;
        const struct observed_state *s = controller_observed_state(h->controller, m->id);
        uint64_t *best = m->standby ? &standby_offset : &main_offset;
        if (s->state == MEMBER_LEADING) return false;
        if (s->offset > *best) *best = s->offset;
    }
    return main_offset && standby_offset > main_offset;
}

static void check_rollback(const struct health *h, const struct record_group *g, struct findings *out) {
    enum standby_data data = controller_standby_data(h->controller, g->name);
    if (health_only_standby_has_data(h, g)) return; /* check_members says so */
    if (data == STANDBY_HAS_MORE || (data == STANDBY_HAS_NO_MORE && standby_seems_ahead(h, g))) {
        findings_add(out, FINDING_NO_FAILOVER, g->name,
                     "The standby has newer data of %s than the main site's servers that answer.", g->name);
        findings_fix(
            out, "Start any others, then run 'torc-ctl failover %s --force' to go on with the newest copy.",
            g->name);
    } else if (data == STANDBY_MAY_HAVE_MORE) {
        struct buf silent = {0};
        for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
            if (m->standby && controller_is_sdown(h->controller, m->id))
                buf_printf(&silent, " %s:%u does not answer.", m->host, m->port);
        findings_add(out, FINDING_NOT_SERVING, g->name,
                     "%s waits for its servers at the standby site %s: the main site has restarted, and may "
                     "have lost writes that they have.%s",
                     g->name, h->record->standby, buf_cstr(&silent));
        buf_deinit(&silent);
        findings_fix(out,
                     "Restore the link, and start those servers. To go on without their data, make sure that "
                     "%s has not taken over, and run 'torc-ctl failover %s --force'.",
                     h->record->standby, g->name);
    }
}

void check_standby(const struct health *h, struct findings *out) {
    if (h->record->standby[0] == '\0') return;
    if (controller_is_standby(h->controller))
        check_from_standby(h, out);
    else
        check_sentinels(h, out);
    for (unsigned i = 0; i < h->record->group_count; i++) {
        check_members(h, &h->record->groups[i], out);
        check_rollback(h, &h->record->groups[i], out);
    }
}
