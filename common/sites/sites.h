/* Sites: data centres that are far from each other. The record has each process's site, the round trips that
 * the sentinels have measured between sites, the standby site, and the homes of groups and pins. A site's
 * name is valid if it is valid for a zone (zones_is_name), and "" means that the site is not known. */
#ifndef TORC_COMMON_SITES_SITES_H
#define TORC_COMMON_SITES_SITES_H

#include "common/record/record.h"

/* Whether both sites are known, and differ. */
bool sites_differ(const char *a, const char *b);
bool sites_is_standby(const struct record *r, const char *site);

struct site_list {
    const char *names[RECORD_SITES_MAX]; /* borrowed from the record; sorted */
    unsigned count;
    bool overflows; /* the record has more sites than these */
};

/* The sites of all sentinels and members. */
struct site_list sites_list(const struct record *r);
bool site_list_has(const struct site_list *list, const char *site);
bool sites_has_member(const struct record_group *g, const char *site);
/* Whether a sentinel or a member is in this site. */
bool sites_has(const struct record *r, const char *site);

/* --- round trips: 0 within a site, and where none has been measured --- */

/* The entry for two sites in either order, or NULL. */
struct record_round_trip *sites_find_round_trip(const struct record *r, const char *a, const char *b);
int64_t sites_round_trip_us(const struct record *r, const char *a, const char *b);
/* The longest round trip between any two sites. */
int64_t sites_longest_round_trip_us(const struct record *r);
/* The same without the standby site, for which no failover waits. */
int64_t sites_active_round_trip_us(const struct record *r);

/* --- homes --- */

bool sites_same_home(const struct record_home *a, const struct record_home *b);
/* Whether the group has a home, and the member is there. */
bool sites_is_at_home(const struct record_group *g, const struct record_member *m);
/* The home of the pin with this name, or NULL. */
struct record_pin_home *sites_pin_home(const struct record *r, const char *pin);
/* The group that owns the pin's slot, or NULL. */
const struct record_group *sites_owner_of(const struct record *r, const struct pin *pin);
/* Whether `other`, as a database's pin, would take keys of `kept` out of the only site that may store them.
 */
bool sites_pin_escapes(const struct record *r, const struct record_pin_home *kept, const struct pin *other);
/* Of the groups that may own the slot, the one with the fewest pins that have a home. NULL if there is none.
 * `wanted` and `except` may be NULL; they name a further home to satisfy, and a group to leave out. */
const struct record_group *sites_choose_owner(const struct record *r, unsigned slot,
                                              const struct record_pin_home *wanted, const char *except);
/* Whether the group may store the pin's keys. */
bool sites_fits_pin(const struct record_group *g, const struct record_pin_home *home);
/* A pin whose home forbids the group to own this slot, or NULL. */
const struct record_pin_home *sites_slot_conflict(const struct record *r, unsigned slot,
                                                  const struct record_group *g);
/* Whether there is no such pin. Otherwise the reason is appended to *why. */
bool sites_may_own_slot(const struct record *r, unsigned slot, const struct record_group *g, struct buf *why);
/* Appends why the group must not own the pin's slot, and returns false. */
bool sites_refuse_owner(const struct record_pin_home *kept, const char *group, struct buf *why);

#endif
