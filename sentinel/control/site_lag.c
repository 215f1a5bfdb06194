/* How far each site is behind, from the offsets in the heartbeats. So it needs no common clock, and keeps
 * growing while a site is cut off.
 *
 * A replica's lag in time is the age of the oldest offset of the primary that it has not reached. Marks are
 * an eighth of that lag apart, so that a few of them cover any lag. */
#include "sentinel/control/controller_int.h"

#define MARKS_PER_LAG 8

int64_t site_lag_us(const struct controller *c, const struct watched_member *m) {
    return m->lag.count ? c->now_us - m->lag.all[0].seen_us : 0;
}

/* The offset of a member in an earlier epoch may include writes that the primary never had. */
static void update_marks(const struct controller *c, struct watched_member *m,
                         const struct observed_state *primary) {
    struct lag_marks *marks = &m->lag;
    bool is_current = m->observed.epoch >= primary->epoch;
    if (is_current && m->observed.offset >= primary->offset) {
        marks->count = 0;
        return;
    }
    while (is_current && marks->count && marks->all[0].offset <= m->observed.offset)
        memmove(marks->all, marks->all + 1, --marks->count * sizeof(*marks->all));
    if (marks->count && c->now_us - marks->all[marks->count - 1].seen_us < site_lag_us(c, m) / MARKS_PER_LAG)
        return;
    if (marks->count == LAG_MARKS) { /* the two oldest marks are the closest, and are merged */
        marks->all[1].seen_us = marks->all[0].seen_us;
        memmove(marks->all, marks->all + 1, --marks->count * sizeof(*marks->all));
    }
    marks->all[marks->count++] = (struct lag_mark){primary->offset, c->now_us};
}

void site_lag_tick(const struct controller *c, struct watched_group *w) {
    const struct watched_member *primary = watch_primary(c, w);
    for (unsigned i = 0; !primary->down && i < w->member_count; i++)
        update_marks(c, w->members[i], &primary->observed);
}

/* A group counts with its most advanced member in the site. */
static void add_group(const struct controller *c, const struct watched_group *w, struct site_status *site) {
    const struct watched_member *primary = watch_primary(c, w), *best = NULL;
    for (unsigned i = 0; i < w->member_count; i++) {
        const struct watched_member *m = w->members[i];
        if (strcmp(watch_record_group(c, w)->members[i].site, site->name) != 0) continue;
        site->servers++;
        site->servers_up += m->heard && !m->down;
        site->primaries += m == primary;
        if (m == primary || (m->heard && (best == NULL || site_lag_us(c, m) < site_lag_us(c, best))))
            best = m;
    }
    if (best == primary || site->lag_ms < 0 || !sites_has_member(watch_record_group(c, w), site->name))
        return;
    if (best == NULL || primary->down) {
        site->lag_ms = site->lag_bytes = -1;
        return;
    }
    if (best->observed.offset < primary->observed.offset)
        site->lag_bytes += (int64_t)(primary->observed.offset - best->observed.offset);
    if (site_lag_us(c, best) / 1000 > site->lag_ms) site->lag_ms = site_lag_us(c, best) / 1000;
}

void controller_site_statuses(const struct controller *c, struct site_statuses *out) {
    struct site_list sites = sites_list(&c->record);
    out->count = sites.count;
    for (unsigned i = 0; i < sites.count; i++) {
        struct site_status *site = &out->all[i];
        const char *name = sites.names[i], *own = c->zones.own.site;
        int64_t ms = sites_round_trip_us(&c->record, own, name) / 1000;
        *site = (struct site_status){.standby = sites_is_standby(&c->record, name),
                                     .round_trip_ms = ms || strcmp(own, name) == 0 ? ms : -1};
        memcpy(site->name, name, strlen(name) + 1);
        for (unsigned k = 0; k < c->group_count; k++)
            add_group(c, &c->groups[k], site);
    }
}
