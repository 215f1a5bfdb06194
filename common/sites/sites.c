/* Lookups in the record's lines about sites (see sites.h). A record without sites has empty tables. */
#include "common/sites/sites.h"

bool sites_differ(const char *a, const char *b) {
    return a[0] && b[0] && strcmp(a, b) != 0;
}

bool sites_is_standby(const struct record *r, const char *site) {
    return site[0] && strcmp(r->standby, site) == 0;
}

static void add_site(struct site_list *list, const char *site) {
    unsigned at = 0;
    if (site[0] == '\0') return;
    while (at < list->count && strcmp(list->names[at], site) < 0)
        at++;
    if (at < list->count && strcmp(list->names[at], site) == 0) return;
    if (list->count == RECORD_SITES_MAX) {
        list->overflows = true;
        return;
    }
    for (unsigned i = list->count++; i > at; i--)
        list->names[i] = list->names[i - 1];
    list->names[at] = site;
}

struct site_list sites_list(const struct record *r) {
    struct site_list list = {0};
    for (unsigned i = 0; i < r->sentinel_count; i++)
        add_site(&list, r->sentinels[i].site);
    add_site(&list, r->standby);
    for (unsigned i = 0; i < r->group_count; i++)
        for (unsigned k = 0; k < r->groups[i].member_count; k++)
            add_site(&list, r->groups[i].members[k].site);
    return list;
}

bool site_list_has(const struct site_list *list, const char *site) {
    for (unsigned i = 0; i < list->count; i++)
        if (strcmp(list->names[i], site) == 0) return true;
    return false;
}

bool sites_has_member(const struct record_group *g, const char *site) {
    for (unsigned i = 0; i < g->member_count; i++)
        if (strcmp(g->members[i].site, site) == 0) return true;
    return false;
}

bool sites_has(const struct record *r, const char *site) {
    struct site_list list = sites_list(r);
    return site_list_has(&list, site);
}

/* --- round trips --- */

struct record_round_trip *sites_find_round_trip(const struct record *r, const char *a, const char *b) {
    for (unsigned i = 0; i < r->round_trip_count; i++) {
        struct record_round_trip *trip = &r->round_trips[i];
        if ((strcmp(trip->from, a) == 0 && strcmp(trip->to, b) == 0) ||
            (strcmp(trip->from, b) == 0 && strcmp(trip->to, a) == 0))
            return trip;
    }
    return NULL;
}

int64_t sites_round_trip_us(const struct record *r, const char *a, const char *b) {
    const struct record_round_trip *trip = sites_find_round_trip(r, a, b);
    return trip ? (int64_t)trip->ms * 1000 : 0;
}

static int64_t longest_without_us(const struct record *r, const char *site) {
    unsigned ms = 0;
    for (unsigned i = 0; i < r->round_trip_count; i++) {
        const struct record_round_trip *trip = &r->round_trips[i];
        if (trip->ms > ms && strcmp(trip->from, site) != 0 && strcmp(trip->to, site) != 0) ms = trip->ms;
    }
    return (int64_t)ms * 1000;
}

int64_t sites_longest_round_trip_us(const struct record *r) {
    return longest_without_us(r, "");
}

int64_t sites_active_round_trip_us(const struct record *r) {
    return longest_without_us(r, r->standby);
}

/* --- homes --- */

bool sites_same_home(const struct record_home *a, const struct record_home *b) {
    return strcmp(a->site, b->site) == 0 && a->only == b->only;
}

bool sites_is_at_home(const struct record_group *g, const struct record_member *m) {
    return g->home.site[0] && strcmp(g->home.site, m->site) == 0;
}

struct record_pin_home *sites_pin_home(const struct record *r, const char *pin) {
    for (unsigned i = 0; i < r->pin_home_count; i++)
        if (strcmp(r->pin_homes[i].pin.name, pin) == 0) return &r->pin_homes[i];
    return NULL;
}

bool sites_fits_pin(const struct record_group *g, const struct record_pin_home *home) {
    return strcmp(g->home.site, home->home.site) == 0 && (g->home.only || !home->home.only);
}

const struct record_pin_home *sites_slot_conflict(const struct record *r, unsigned slot,
                                                  const struct record_group *g) {
    for (unsigned i = 0; i < r->pin_home_count; i++)
        if (r->pin_homes[i].pin.slot == slot && !sites_fits_pin(g, &r->pin_homes[i])) return &r->pin_homes[i];
    return NULL;
}

const struct record_group *sites_owner_of(const struct record *r, const struct pin *pin) {
    return r->owner && r->owner[pin->slot] != SLOT_MAP_NONE ? &r->groups[r->owner[pin->slot]] : NULL;
}

bool sites_pin_escapes(const struct record *r, const struct record_pin_home *kept, const struct pin *other) {
    const struct record_pin_home *its = sites_pin_home(r, other->name);
    return kept->home.only && kept->pin.db == PIN_NO_DB && other->db != PIN_NO_DB &&
           !(its && sites_same_home(&its->home, &kept->home));
}

const struct record_group *sites_choose_owner(const struct record *r, unsigned slot,
                                              const struct record_pin_home *wanted, const char *except) {
    const struct record_group *best = NULL;
    unsigned best_pins = 0;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        unsigned pins = 0;
        if ((except && strcmp(g->name, except) == 0) || (wanted && !sites_fits_pin(g, wanted)) ||
            sites_slot_conflict(r, slot, g))
            continue;
        for (unsigned i = 0; i < r->pin_home_count; i++)
            pins += sites_owner_of(r, &r->pin_homes[i].pin) == g;
        if (best && pins >= best_pins) continue;
        best = g;
        best_pins = pins;
    }
    return best;
}

bool sites_refuse_owner(const struct record_pin_home *kept, const char *group, struct buf *why) {
    buf_printf(why,
               "the keys of %s (slot %u) must stay on a group whose home is %s%s, so '%s' could not own them",
               kept->pin.name, kept->pin.slot, kept->home.only ? "only " : "", kept->home.site, group);
    return false;
}

bool sites_may_own_slot(const struct record *r, unsigned slot, const struct record_group *g,
                        struct buf *why) {
    const struct record_pin_home *conflict = sites_slot_conflict(r, slot, g);
    return conflict == NULL || sites_refuse_owner(conflict, g->name, why);
}
