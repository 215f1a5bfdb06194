/* Copies each process's zone and site into the record, and tells which processes can obey `acks …
 * other-zone`.
 *
 *      a member's INFO, or this sentinel's option ─► differs from the record ─► one change for all that differ
 *
 * A member's zone is changed by compare-and-swap from the zone that the record had when its INFO arrived. So
 * a sentinel with an older INFO cannot undo what another one has recorded. */
#include "common/sites/zones.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define RETRY_US 1000000

static void copy_zone(char to[RECORD_ZONE_MAX + 1], struct slice zone) {
    snprintf(to, RECORD_ZONE_MAX + 1, "%.*s", zones_is_name(zone) ? (int)zone.len : 0,
             zone.len ? zone.ptr : "");
}

/* A process without a zone has its site as its zone. */
static void set_location(struct location *to, struct slice zone, struct slice site) {
    copy_zone(to->zone, zone.len ? zone : site);
    copy_zone(to->site, site);
}

static bool is_location(const struct location *at, const char *zone, const char *site) {
    return strcmp(at->zone, zone) == 0 && strcmp(at->site, site) == 0;
}

void controller_set_location(struct controller *c, struct slice zone, struct slice site) {
    set_location(&c->zones.own, zone, site);
}

void controller_member_location(struct controller *c, const char *member_id, struct slice zone,
                                struct slice site) {
    struct watched_member *m = map_get(&c->members, slice_of(member_id));
    if (m == NULL) return;
    const struct record_group *g = &c->record.groups[m->group];
    const struct record_member *recorded = &g->members[m->index];
    /* Where a guarantee depends on sites, a missing option does not erase one. */
    bool needs_site = c->record.standby[0] || record_acks_from(g) == ACKS_OTHER_SITE;
    set_location(&m->reported, zone, site.len == 0 && needs_site ? slice_of(recorded->site) : site);
    memcpy(m->replaced.zone, recorded->zone, sizeof(recorded->zone));
    memcpy(m->replaced.site, recorded->site, sizeof(recorded->site));
}

/* The location that the record should get for this member, or NULL. Where writes depend on zones, a missing
 * option does not erase one. Nor does a zone change there while the primary is lost: that would void the
 * proof by which the failover can do without the primary's zone. */
static const struct location *location_to_record(const struct controller *c, const struct record_group *g,
                                                 const struct record_member *recorded,
                                                 const struct watched_member *m) {
    if (m == NULL || is_location(&m->reported, m->replaced.zone, m->replaced.site) ||
        !is_location(&m->replaced, recorded->zone, recorded->site))
        return NULL;
    const struct watched_group *w = &c->groups[m->group];
    bool waits = m->reported.zone[0] == '\0' || w->failover || watch_primary(c, w)->down;
    return record_demands_other_zone(g) && waits ? NULL : &m->reported;
}

static bool own_location_differs(const struct controller *c, const struct record *r) {
    const struct record_sentinel *own = record_sentinel(r, slice_of(controller_id(c)));
    return own && !is_location(&c->zones.own, own->zone, own->site);
}

static bool any_zone_differs(const struct controller *c) {
    for (unsigned i = 0; i < c->group_count; i++) {
        const struct record_group *g = &c->record.groups[i];
        for (unsigned k = 0; k < g->member_count; k++)
            if (location_to_record(c, g, &g->members[k], c->groups[i].members[k])) return true;
    }
    return own_location_differs(c, &c->record);
}

static bool record_zones(void *arg, struct record *r, struct buf *why) {
    const struct controller *c = arg;
    bool changed = record_set_sentinel_zone(r, controller_id(c), c->zones.own.zone, why);
    changed |= record_set_sentinel_site(r, controller_id(c), c->zones.own.site, why);
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
            const struct location *at = location_to_record(c, g, m, map_get(&c->members, slice_of(m->id)));
            changed |= at && record_set_member_zone(r, g->name, m->id, at->zone, why);
            changed |= at && record_set_member_site(r, g->name, m->id, at->site, why);
        }
    return changed;
}

static void zones_recorded(void *arg, const char *why_not) {
    struct controller *c = arg;
    c->zones.changing = false;
    c->zones.due_us = why_not ? c->now_us + RETRY_US : 0;
}

void controller_zones_tick(struct controller *c, int64_t now_us) {
    struct zone_changes *z = &c->zones;
    if (z->changing) return;
    controller_enter(c, now_us);
    if (!register_is_member(c->reg) || !any_zone_differs(c)) {
        z->due_us = 0;
    } else if (z->due_us == 0) {
        z->due_us = now_us + watch_stagger_us(c);
    } else if (now_us >= z->due_us && controller_has_majority(c)) {
        z->changing = true;
        change_queue_add(c, record_zones, zones_recorded, c, RETRY_US);
    }
    controller_leave(c);
}

/* --- who can obey --- */

#define OLDER   "%s:%u runs a release that cannot demand another zone; upgrade it first"
#define UNKNOWN "the release of %s:%u is not known yet, because it has not answered"

bool controller_can_demand_zones(const struct controller *c, const struct record *r,
                                 const struct record_group *g, struct buf *why) {
    for (const struct record_sentinel *s = r->sentinels; s < r->sentinels + r->sentinel_count; s++) {
        enum zone_support support = controller_zone_support(c, s->id);
        if (support == ZONES_SUPPORTED) continue;
        buf_printf(why, support == ZONES_UNSUPPORTED ? OLDER : UNKNOWN, s->host, s->port);
        return false;
    }
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        enum zone_support support = controller_zone_support(c, m->id);
        if (support == ZONES_SUPPORTED || m->leaving) continue;
        buf_printf(why, support == ZONES_UNSUPPORTED ? OLDER : UNKNOWN, m->host, m->port);
        return false;
    }
    return true;
}

enum zone_support controller_zone_support(const struct controller *c, const char *id) {
    const struct watched_member *m = map_get(&c->members, slice_of(id));
    if (m == NULL) return strcmp(id, controller_id(c)) == 0 ? ZONES_SUPPORTED : probe_zone_support(c, id);
    return !m->heard ? ZONES_UNKNOWN : m->observed.obeys_zones ? ZONES_SUPPORTED : ZONES_UNSUPPORTED;
}
