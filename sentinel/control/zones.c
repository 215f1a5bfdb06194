/* Copies each process's availability-zone into the record, and tells who can obey `acks … other-zone`.
 *
 *      a member's INFO, or this sentinel's option ─► differs from the record ─► one change for all that differ
 *
 * A member's zone is changed by compare-and-swap from the zone that the record had when its INFO arrived. So
 * a sentinel with an older INFO cannot undo what another one has recorded. */
#include "common/record/zones.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define RETRY_US 1000000

static void copy_zone(char to[RECORD_ZONE_MAX + 1], struct slice zone) {
    snprintf(to, RECORD_ZONE_MAX + 1, "%.*s", zones_is_name(zone) ? (int)zone.len : 0,
             zone.len ? zone.ptr : "");
}

void controller_set_zone(struct controller *c, struct slice zone) {
    copy_zone(c->zones.own, zone);
}

void controller_member_zone(struct controller *c, const char *member_id, struct slice zone) {
    struct watched_member *m = map_get(&c->members, slice_of(member_id));
    if (m == NULL) return;
    copy_zone(m->reported_zone, zone);
    memcpy(m->replaced_zone, c->record.groups[m->group].members[m->index].zone, sizeof(m->replaced_zone));
}

/* The zone that the record should get for this member, or NULL. Where writes depend on zones, a missing
 * option does not erase one. Nor does a zone change there while the primary is lost: that would void the
 * proof by which the failover can do without the primary's zone. */
static const char *zone_to_record(const struct controller *c, const struct record_group *g,
                                  const struct record_member *recorded, const struct watched_member *m) {
    if (m == NULL || strcmp(m->reported_zone, m->replaced_zone) == 0 ||
        strcmp(recorded->zone, m->replaced_zone) != 0)
        return NULL;
    const struct watched_group *w = &c->groups[m->group];
    bool waits = m->reported_zone[0] == '\0' || w->failover || watch_primary(c, w)->down;
    return record_demands_other_zone(g) && waits ? NULL : m->reported_zone;
}

static bool own_zone_differs(const struct controller *c, const struct record *r) {
    const struct record_sentinel *own = record_sentinel(r, slice_of(controller_id(c)));
    return own && strcmp(own->zone, c->zones.own) != 0;
}

static bool any_zone_differs(const struct controller *c) {
    for (unsigned i = 0; i < c->group_count; i++) {
        const struct record_group *g = &c->record.groups[i];
        for (unsigned k = 0; k < g->member_count; k++)
            if (zone_to_record(c, g, &g->members[k], c->groups[i].members[k])) return true;
    }
    return own_zone_differs(c, &c->record);
}

static bool record_zones(void *arg, struct record *r, struct buf *why) {
    const struct controller *c = arg;
    bool changed = own_zone_differs(c, r) && record_set_sentinel_zone(r, controller_id(c), c->zones.own, why);
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
            const char *zone = zone_to_record(c, g, m, map_get(&c->members, slice_of(m->id)));
            changed |= zone && record_set_member_zone(r, g->name, m->id, zone, why);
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
