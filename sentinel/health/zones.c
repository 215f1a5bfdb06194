/* Tries the loss of each site, each zone and each machine against the record (common/sites/zones.h), and
 * reports what keeps a group from demanding another zone for its writes.
 *
 * A loss that is not survived is a problem only where the operator has asked for zones, and otherwise a
 * notice. Servers alone do not show that: they may have an availability-zone just for clients that prefer a
 * nearby replica. The checks before this one report processes that are down, and survival is promised only if
 * they have found nothing acute. The standby site takes no part in failovers, so it is left out. */
#include "common/sites/zones.h"
#include "common/sites/standby.h"
#include "sentinel/health/health.h"
#include <limits.h>

static bool is_member_of(const struct record_group *g, const struct record_member *m) {
    return m < g->members + g->member_count;
}

static const char *kind_name(struct failure_domain domain) {
    return domain.kind == DOMAIN_ZONE ? "zone" : domain.kind == DOMAIN_SITE ? "site" : "machine";
}

static bool has_everything(const struct record *r, struct failure_domain domain) {
    if (domain_remaining_sentinels(r, domain)) return false;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        for (const struct record_member *m = g->members; is_member_of(g, m); m++)
            if (!sites_is_standby(r, m->site) && !domain_has(domain, m->host, m->zone, m->site)) return false;
    return true;
}

static bool is_on_one_machine(const struct record *r) {
    return has_everything(r, (struct failure_domain){DOMAIN_MACHINE, r->sentinels[0].host});
}

/* Whether a sentinel has a zone, and another process has a different one. */
static bool spans_zones(const struct record *r) {
    const char *zone = "";
    for (const struct record_sentinel *s = r->sentinels; s < r->sentinels + r->sentinel_count; s++) {
        if (zone[0] && s->zone[0] && strcmp(zone, s->zone) != 0) return true;
        if (s->zone[0]) zone = s->zone;
    }
    for (const struct record_group *g = r->groups; zone[0] && g < r->groups + r->group_count; g++)
        for (const struct record_member *m = g->members; is_member_of(g, m); m++)
            if (m->zone[0] && strcmp(zone, m->zone) != 0) return true;
    return false;
}

static bool is_in_one_zone(const struct record *r) {
    const char *zone = r->sentinels[0].zone;
    return zone[0] && has_everything(r, (struct failure_domain){DOMAIN_ZONE, zone});
}

static bool spans_sites(const struct record *r) {
    struct site_list sites = sites_list(r);
    return sites.count - site_list_has(&sites, r->standby) > 1;
}

/* --- the sentinels --- */

static unsigned sentinels_needed(const struct record *r) {
    int64_t needed = r->sentinel_count / 2 + 1;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        if (record_setting_number(g, "quorum", 0) > needed) needed = record_setting_number(g, "quorum", 0);
    needed = standby_limit_quorum(r, needed);
    return needed < UINT_MAX ? (unsigned)needed : UINT_MAX;
}

static bool report_sentinel_loss(const struct record *r, struct failure_domain lost, enum finding_kind kind,
                                 struct findings *out) {
    unsigned remaining = domain_remaining_sentinels(r, lost), needed = sentinels_needed(r);
    if (lost.name[0] == '\0' || remaining >= needed) return false;
    findings_add(out, kind, NULL,
                 "The loss of the %s %s would leave %u of %u sentinels, and a failover needs %u.",
                 kind_name(lost), lost.name, remaining, r->sentinel_count, needed);
    findings_fix(out, "Spread the sentinels over at least three %ss, with a majority as the quorum.%s",
                 kind_name(lost),
                 lost.kind == DOMAIN_SITE ? " Of two sites, make one the standby: 'torc-ctl standby SITE'."
                                          : "");
    findings_fix_with_file(out, "List at least three %ss that run sentinels%s" FIX_THEN_UP_AND_APPLY,
                           kind_name(lost),
                           lost.kind == DOMAIN_SITE ? ", or name one of two as the 'standby'," : "");
    return true;
}

static bool check_sentinel_losses(const struct record *r, bool declared, struct findings *out) {
    const struct record_sentinel *end = r->sentinels + r->sentinel_count;
    for (const struct record_sentinel *s = r->sentinels; s < end && spans_sites(r); s++)
        if (report_sentinel_loss(r, (struct failure_domain){DOMAIN_SITE, s->site}, FINDING_PLACEMENT, out))
            return false;
    for (const struct record_sentinel *s = r->sentinels; !is_in_one_zone(r) && s < end; s++)
        if (report_sentinel_loss(r, (struct failure_domain){DOMAIN_ZONE, s->zone},
                                 declared ? FINDING_PLACEMENT : FINDING_NOTICE, out))
            return false;
    for (const struct record_sentinel *s = r->sentinels; !is_on_one_machine(r) && s < end; s++)
        if (report_sentinel_loss(r, (struct failure_domain){DOMAIN_MACHINE, s->host},
                                 declared ? FINDING_PLACEMENT : FINDING_NOTICE, out))
            return false;
    return true;
}

static void report_missing_zone(const char *group, const char *host, uint16_t port, struct findings *out) {
    findings_add(out, FINDING_PLACEMENT, group,
                 "The zone of %s:%u is not known, so the loss of a zone may take it too.", host, port);
    findings_fix(out,
                 "Give it an availability-zone: up to %d characters, without spaces, commas or quotes.%s",
                 RECORD_ZONE_MAX, group ? "" : " A sentinel of an older release must be upgraded.");
    findings_fix_with_file(out, "Give each machine a 'zone'" FIX_THEN_APPLY);
}

/* --- a group --- */

static uint64_t unwilling_members(const struct health *h, const struct record_group *g) {
    uint64_t unwilling = 0;
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct server *s = monitored_find(h->monitored, g->members[i].id);
        unwilling |= (uint64_t)(s && s->info.priority == 0) << i;
    }
    return unwilling;
}

static bool report_group_loss(const struct record_group *g, struct failure_domain lost, uint64_t unwilling,
                              enum finding_kind kind, struct findings *out) {
    static const char *const outcomes[] = {
        [SURVIVAL_NO_MEMBER] = "no server that may be promoted would remain",
        [SURVIVAL_NO_ELECTION] =
            "the remaining servers might lack acknowledged writes, so none would be promoted",
        [SURVIVAL_NO_ACKS] = "too few replicas would remain to acknowledge writes"};
    enum survival survival = lost.name[0] ? domain_group_survival(g, lost, unwilling) : SURVIVES;
    if (survival == SURVIVES) return false;
    findings_add(out, kind, g->name, "%s would not survive the loss of the %s %s: %s.", g->name,
                 kind_name(lost), lost.name, outcomes[survival]);
    if (survival == SURVIVAL_NO_ELECTION && lost.kind == DOMAIN_SITE && record_acks(g) && !g->other_site) {
        findings_fix(out, "Run 'torc-ctl acks %s %u --other-site'.", g->name, record_acks(g));
        findings_fix_with_file(out, "Set 'acks-zone: other-site'" FIX_THEN_APPLY);
    } else if (survival == SURVIVAL_NO_ELECTION && lost.kind == DOMAIN_ZONE && record_acks(g) &&
               !g->other_zone) {
        findings_fix(out,
                     "Run 'torc-ctl acks %s %u --other-zone', or give each of its servers a zone of its own.",
                     g->name, record_acks(g));
        findings_fix_with_file(out, "Set 'acks-zone: other'" FIX_THEN_APPLY);
    } else {
        findings_fix(
            out, "Spread its servers over more %ss, with 'torc-ctl add %s HOST:PORT' and 'torc-ctl remove'.",
            kind_name(lost), g->name);
        findings_fix_with_file(out, "List more %ss or raise 'replicas'" FIX_THEN_UP_AND_APPLY,
                               kind_name(lost));
    }
    return true;
}

/* What all groups share. */
struct layout_facts {
    bool declared, one_zone, one_machine, spans_sites;
};

/* The operator has chosen that the group is lost with its home. */
static bool is_whole_home(const struct record_group *g, const char *zone) {
    return g->home.only && strcmp(g->home.site, zone) == 0;
}

/* Reports the first loss that the group would not survive, and returns false then. */
static bool check_group_losses(const struct health *h, const struct record_group *g,
                               struct layout_facts facts, struct findings *out) {
    bool declared = facts.declared || record_demands_other_zone(g);
    enum finding_kind kind = declared ? FINDING_PLACEMENT : FINDING_NOTICE;
    uint64_t unwilling = unwilling_members(h, g);
    if (g->member_count == 1) return false; /* check_replicas reports that */
    for (const struct record_member *m = g->members; declared && is_member_of(g, m); m++) {
        if (m->zone[0] || m->leaving) continue;
        report_missing_zone(g->name, m->host, m->port, out);
        return false;
    }
    for (const struct record_member *m = g->members; facts.spans_sites && !g->home.only && is_member_of(g, m);
         m++)
        if (report_group_loss(g, (struct failure_domain){DOMAIN_SITE, m->site}, unwilling, kind, out))
            return false;
    for (const struct record_member *m = g->members; !facts.one_zone && is_member_of(g, m); m++)
        if (!is_whole_home(g, m->zone) &&
            report_group_loss(g, (struct failure_domain){DOMAIN_ZONE, m->zone}, unwilling, kind, out))
            return false;
    for (const struct record_member *m = g->members; !facts.one_machine && is_member_of(g, m); m++)
        if (report_group_loss(g, (struct failure_domain){DOMAIN_MACHINE, m->host}, unwilling, kind, out))
            return false;
    if (g->home.only)
        findings_add(out, FINDING_NOTICE, g->name,
                     "%s is only in %s, so its %u slot(s) would not survive the loss of that site.", g->name,
                     g->home.site, g->slots);
    return !g->home.only;
}

void check_losses(const struct health *h, struct findings *out) {
    const struct record *r = h->record;
    if (r->group_count == 0) return;
    struct layout_facts facts = {spans_zones(r), is_in_one_zone(r), is_on_one_machine(r), spans_sites(r)};
    bool survives = check_sentinel_losses(r, facts.declared, out), lacks_acks = false;
    for (const struct record_sentinel *s = r->sentinels;
         facts.declared && s < r->sentinels + r->sentinel_count; s++) {
        if (s->zone[0]) continue;
        /* During a rolling upgrade, the older sentinels cannot tell their zones. */
        if (controller_zone_support(h->controller, s->id) == ZONES_SUPPORTED)
            report_missing_zone(NULL, s->host, s->port, out);
        survives = false;
    }
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        survives &= check_group_losses(h, g, facts, out);
        lacks_acks |= record_election_acks(g) == 0;
    }
    const char *scope = r->standby[0] ? " but the standby" : "",
               *unaided = r->standby[0] ? " without a takeover" : "";
    if (facts.one_machine)
        findings_add(out, FINDING_NOTICE, NULL,
                     "Everything%s runs on the machine %s, so its loss would not be survived%s.", scope,
                     r->sentinels[0].host, unaided);
    else if (facts.one_zone)
        findings_add(out, FINDING_NOTICE, NULL,
                     "Everything%s runs in the zone %s, so its loss would not be survived%s.", scope,
                     r->sentinels[0].zone, unaided);
    if (survives && facts.declared && !facts.one_zone && !findings_are_acute(out))
        findings_add(out, FINDING_NOTICE, NULL,
                     "The deployment would survive the loss of any one %szone%s%s.",
                     !facts.spans_sites  ? ""
                     : facts.one_machine ? "site or "
                                         : "site, ",
                     facts.one_machine ? "" : " or machine",
                     lacks_acks ? ", but a group with acks 0 may lose its latest writes" : "");
}

/* --- acks from another zone --- */

static bool report_older(const struct health *h, const struct record_group *g, const char *id,
                         const char *host, uint16_t port, struct findings *out) {
    if (controller_zone_support(h->controller, id) != ZONES_UNSUPPORTED) return false;
    findings_add(out, FINDING_PROBLEM, g->name,
                 "%s demands another zone for its writes, which the release of %s:%u cannot do.%s", g->name,
                 host, port,
                 record_member(g, slice_of(id)) ? " That server is not allowed to become the primary." : "");
    findings_fix(out, "Upgrade it, or run 'torc-ctl acks %s %u' to accept any zone.", g->name,
                 record_acks(g));
    findings_fix_with_file(out, "Upgrade it, or set 'acks-zone: any'" FIX_THEN_APPLY);
    return true;
}

void check_other_zone(const struct health *h, const struct record_group *g, struct findings *out) {
    const struct record *r = h->record;
    const char *noun = zones_noun(record_acks_from(g));
    unsigned up = 0, counted = 0;
    if (!record_demands_other_zone(g)) return;
    for (const struct record_sentinel *s = r->sentinels; s < r->sentinels + r->sentinel_count; s++)
        report_older(h, g, s->id, s->host, s->port, out);
    for (const struct record_member *m = g->members; is_member_of(g, m); m++) {
        bool is_up = m != record_primary(g) && !controller_is_sdown(h->controller, m->id);
        report_older(h, g, m->id, m->host, m->port, out);
        up += is_up;
        counted += is_up && record_ack_counts(g, m);
    }
    if (controller_is_sdown(h->controller, g->primary) || up < record_acks(g))
        return; /* reported elsewhere */
    if (counted < record_acks(g)) {
        findings_add(out, FINDING_NOT_SERVING, g->name,
                     "%s takes no writes: each write needs %u of the replicas outside the primary's %s, "
                     "and it has %u there.",
                     g->name, record_acks(g), noun, counted);
        findings_fix(
            out,
            "Bring back or add a replica in another %s. As a last resort, run 'torc-ctl acks %s %u', "
            "which accepts any %s.",
            noun, g->name, record_acks(g), noun);
        findings_fix_with_file(
            out,
            "Run 'torc-ctl up' on the machines of its replicas. As a last resort, 'torc-ctl acks %s %u' "
            "accepts any replica, until the deployment file is applied again.",
            g->name, record_acks(g));
    } else if (!zones_are_proven(g)) {
        findings_add(out, FINDING_PROBLEM, g->name,
                     "The primary of %s has not confirmed yet that all its writes are in another %s.",
                     g->name, noun);
        findings_fix(
            out,
            "Run 'torc-ctl check' again in a moment. If this lasts, see 'INFO replication' on the primary.");
    }
}
