/* The slot of a pin that has a home always belongs to a group with that home. So each change of either home
 * or of a slot's owner is checked against the other two. A running plan was checked when it began, so homes
 * that it could violate do not change until it has ended. */
#include "sentinel/record/site_changes.h"
#include "common/base/mem.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/refusal.h"
#include <stdio.h>

#define MOVING "slots are being moved; wait for that, or stop it with 'torc-ctl cancel'"

bool record_set_round_trip(struct record *r, const char *from, const char *to, unsigned ms) {
    struct record_round_trip *entry = sites_find_round_trip(r, from, to), trip = {.ms = ms};
    if (entry && entry->ms == ms) return false;
    snprintf(trip.from, sizeof(trip.from), "%s", strcmp(from, to) < 0 ? from : to);
    snprintf(trip.to, sizeof(trip.to), "%s", strcmp(from, to) < 0 ? to : from);
    for (unsigned i = 0; entry == NULL && i < r->round_trip_count; i++)
        if (r->round_trips[i].ms == 0) entry = &r->round_trips[i];
    if (entry == NULL) {
        if (r->round_trip_count == RECORD_ROUND_TRIPS_MAX) return false;
        r->round_trips = mem_realloc(r->round_trips, (r->round_trip_count + 1) * sizeof(trip));
        entry = &r->round_trips[r->round_trip_count++];
    }
    *entry = trip;
    r->version++;
    return true;
}

bool record_may_change_pin(const struct record *r, const struct pin_change *change, struct buf *why) {
    const struct pin *pin = &change->pin;
    if (change->removes)
        return sites_pin_home(r, pin->name) == NULL ||
               fail(why, "it has a home; run \"torc-ctl home --pin '%s' --none\" first", pin->name);
    for (unsigned i = 0; i < r->pin_home_count; i++)
        if (sites_pin_escapes(r, &r->pin_homes[i], pin))
            return fail(why, "a database's pin comes before prefixes, so it would take keys of %s out of %s",
                        r->pin_homes[i].pin.name, r->pin_homes[i].home.site);
    return true;
}

static bool members_fit(const struct record_group *g, struct buf *why) {
    unsigned at_home = 0;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        if (m->site[0] == '\0')
            return fail(why, "the site of %s:%u is not known yet; it needs the option 'site'", m->host,
                        m->port);
        if (g->home.only && !sites_is_at_home(g, m))
            return fail(why, "%s:%u is in the site %s; remove it from '%s' first", m->host, m->port, m->site,
                        g->name);
        at_home += sites_is_at_home(g, m);
    }
    return at_home || fail(why, "group '%s' has no server in the site %s", g->name, g->home.site);
}

bool record_set_home(struct record *r, const char *group, const struct record_home *home, struct buf *why) {
    struct record_group *g = record_group(r, slice_of(group));
    if (g == NULL) return fail(why, "there is no group '%s'", group);
    struct record_group after = *g;
    after.home = *home;
    if (home->site[0] && !members_fit(&after, why)) return false;
    for (unsigned i = 0; i < r->pin_home_count; i++) {
        const struct record_pin_home *kept = &r->pin_homes[i];
        if (!sites_fits_pin(g, kept) || sites_fits_pin(&after, kept)) continue;
        if (sites_owner_of(r, &kept->pin) == g) return sites_refuse_owner(kept, group, why);
        if (record_is_moving(r, group)) return fail(why, MOVING);
    }
    g->home = *home;
    return record_set(r, group, RECORD_HOME_HELD, NULL, why);
}

bool record_set_pin_home(struct record *r, const struct record_pin_home *wanted, struct buf *why) {
    struct record_pin_home *entry = sites_pin_home(r, wanted->pin.name);
    const struct record_group *owner = sites_owner_of(r, &wanted->pin);
    if (wanted->home.site[0] == '\0') {
        if (entry) *entry = r->pin_homes[--r->pin_home_count];
        r->version++;
        return true;
    }
    if (owner == NULL) return fail(why, "slot %u has no owner", wanted->pin.slot);
    if (!sites_fits_pin(owner, wanted)) return sites_refuse_owner(wanted, owner->name, why);
    if (record_is_moving(r, owner->name)) return fail(why, MOVING);
    for (const struct pin *other = r->pins.all; other < r->pins.all + r->pins.count; other++)
        if (sites_pin_escapes(r, wanted, other))
            return fail(why, "the pin %s comes before prefixes; unpin it, or give it the same home first",
                        other->name);
    if (entry == NULL) {
        if (r->pin_home_count == PINS_MAX) return fail(why, "%d pins have a home already", PINS_MAX);
        r->pin_homes = mem_realloc(r->pin_homes, (r->pin_home_count + 1) * sizeof(*entry));
        entry = &r->pin_homes[r->pin_home_count++];
    }
    *entry = *wanted;
    r->version++;
    return true;
}
