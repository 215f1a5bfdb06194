/* Measures the round trips from this sentinel's site to the others, and keeps them in the record, from which
 * all timeouts take them.
 *
 *      PING and probe replies ─► the second shortest of five ─► differs by a quarter ─► the record
 *
 * A far primary also gets a longer lease. Safety needs no agreement on its length: each sentinel states the
 * extension in its own renewal, and reports that renewal to a failover as if it had happened so much later.
 */
#include "sentinel/control/controller_int.h"
#include "sentinel/record/site_changes.h"

#define SAMPLE_GAP_US 400000 /* so that one stall spoils only one sample */
#define SAMPLES_MIN   3
#define FRESH_US      3000000
#define TOLERANCE_MS  5
#define LOWER_GAP_US  60000000 /* limits the changes if two sentinels keep measuring different values */
#define CHANGE_US     2000000

/* --- timeouts and leases --- */

/* A renewal takes one round trip, and the repetition of a lost packet another. */
int64_t round_trips_allowance_us(const struct controller *c, const struct watched_member *m) {
    const char *site = c->record.groups[m->group].members[m->index].site;
    int64_t us = 2 * sites_round_trip_us(&c->record, c->zones.own.site, site);
    return us < LEASE_EXTENSION_MAX_US ? us : LEASE_EXTENSION_MAX_US;
}

int64_t round_trips_unknown_renewal_us(const struct controller *c) {
    if (c->record.round_trip_count == 0 && c->zones.own.site[0] == '\0') return 0;
    int64_t since_us = register_configuration_since(c->reg);
    return (since_us > c->started_us ? since_us : c->started_us) +
           lease_with_drift_us(LEASE_EXTENSION_MAX_US);
}

/* --- measuring --- */

void round_trips_sample(struct controller *c, const char *site, int64_t took_us) {
    struct site_samples *all = c->round_trips.to, *s = all;
    if (!sites_differ(site, c->zones.own.site) || took_us < 0 || took_us >= RECORD_ROUND_TRIP_MS_MAX * 1000LL)
        return;
    for (unsigned i = 1; i < RECORD_SITES_MAX && strcmp(s->site, site) != 0; i++)
        if (strcmp(all[i].site, site) == 0 || all[i].sampled_us < s->sampled_us) s = &all[i];
    if (strcmp(s->site, site) != 0 || c->now_us - s->sampled_us > FRESH_US) s->count = 0;
    if (s->count && c->now_us - s->sampled_us < SAMPLE_GAP_US) return;
    memcpy(s->site, site, strlen(site) + 1);
    s->took_us[s->count++ % ROUND_TRIP_SAMPLES] = took_us;
    s->sampled_us = c->now_us;
}

void controller_member_round_trip(struct controller *c, const char *member_id, int64_t took_us) {
    const struct watched_member *m = map_get(&c->members, slice_of(member_id));
    if (m) round_trips_sample(c, c->record.groups[m->group].members[m->index].site, took_us);
}

/* Load and losses lengthen samples, and a stall of this sentinel's clock may shorten one. At least 1. */
static unsigned estimate_ms(const struct site_samples *s) {
    int64_t first_us = INT64_MAX, second_us = INT64_MAX;
    for (unsigned i = 0; i < s->count && i < ROUND_TRIP_SAMPLES; i++) {
        int64_t us = s->took_us[i];
        if (us < second_us) second_us = us > first_us ? us : first_us;
        if (us < first_us) first_us = us;
    }
    return second_us < 1000 ? 1 : (unsigned)(second_us / 1000);
}

/* --- recording --- */

static bool is_well_above(unsigned ms, unsigned other_ms) {
    return ms > other_ms + other_ms / 4 && ms > other_ms + TOLERANCE_MS;
}

/* Positive or negative if the record's value should rise or fall. */
static int trend_of(const struct controller *c, const struct record *r, const struct site_samples *s) {
    const char *own = c->zones.own.site;
    if (s->count < SAMPLES_MIN || c->now_us - s->sampled_us > FRESH_US || !sites_differ(own, s->site))
        return 0;
    unsigned ms = estimate_ms(s), recorded_ms = (unsigned)(sites_round_trip_us(r, own, s->site) / 1000);
    if (recorded_ms == 0) return sites_has(r, own) && sites_has(r, s->site);
    if (is_well_above(ms, recorded_ms)) return 1;
    return is_well_above(recorded_ms, ms) && c->now_us >= c->round_trips.lower_from_us ? -1 : 0;
}

/* A round trip to a site that has left, or NULL. */
static const struct record_round_trip *find_obsolete(const struct record *r) {
    struct site_list sites = sites_list(r);
    for (unsigned i = 0; i < r->round_trip_count; i++) {
        const struct record_round_trip *trip = &r->round_trips[i];
        if (trip->ms && !(site_list_has(&sites, trip->from) && site_list_has(&sites, trip->to))) return trip;
    }
    return NULL;
}

static bool record_round_trips(void *arg, struct record *r, struct buf *why) {
    struct controller *c = arg;
    const struct record_round_trip *obsolete = find_obsolete(r);
    bool changed = obsolete && record_set_round_trip(r, obsolete->from, obsolete->to, 0), lowers = false;
    for (const struct site_samples *s = c->round_trips.to; s < c->round_trips.to + RECORD_SITES_MAX; s++) {
        int trend = trend_of(c, r, s);
        lowers |= trend < 0;
        changed |= trend && record_set_round_trip(r, c->zones.own.site, s->site, estimate_ms(s));
    }
    if (lowers) c->round_trips.lower_from_us = c->now_us + LOWER_GAP_US;
    return changed;
}

static void recorded(void *arg, const char *why_not) {
    struct controller *c = arg;
    c->round_trips.changing = false;
    c->round_trips.due_us = why_not ? c->now_us + CHANGE_US : 0;
}

/* A failover that has just begun gets the register for itself. */
static bool needs_change(const struct controller *c) {
    bool differs = find_obsolete(&c->record) != NULL;
    for (unsigned i = 0; i < RECORD_SITES_MAX; i++)
        differs |= trend_of(c, &c->record, &c->round_trips.to[i]) != 0;
    for (unsigned i = 0; differs && i < c->group_count; i++)
        if (c->groups[i].fence_epoch > c->record.groups[i].epoch &&
            c->now_us - c->groups[i].fenced_us < FRESH_US)
            return false;
    return differs && register_is_member(c->reg);
}

static void round_trips_tick(struct controller *c) {
    struct round_trips *t = &c->round_trips;
    register_set_round_trip(c->reg, sites_active_round_trip_us(&c->record));
    if (t->changing) return;
    if (!needs_change(c)) {
        t->due_us = 0;
    } else if (t->due_us == 0) {
        t->due_us = c->now_us + watch_stagger_us(c);
    } else if (c->now_us >= t->due_us && controller_has_majority(c)) {
        t->changing = true;
        change_queue_add(c, record_round_trips, recorded, c, CHANGE_US);
    }
}

void controller_sites_tick(struct controller *c, int64_t now_us) {
    controller_enter(c, now_us);
    if (c->zones.own.site[0] || c->record.round_trip_count) round_trips_tick(c);
    for (struct watched_group *w = c->groups; w < c->groups + c->group_count; w++) {
        if (record_primary(watch_record_group(c, w))->site[0] == '\0' && w->home.due_us == 0) continue;
        site_lag_tick(c, w);
        homes_tick(c, w);
    }
    controller_leave(c);
}
