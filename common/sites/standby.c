/* Facts about the standby site that derive from the record (see standby.h). */
#include "common/sites/standby.h"

bool standby_is_main_site(const struct record *r, const char *site) {
    return site[0] && !sites_is_standby(r, site);
}

const char *standby_other_site(const struct record *r, const char *site) {
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
            if (m->site[0] && strcmp(m->site, site) != 0) return m->site;
    }
    return "";
}

unsigned standby_groups_to_switch(const struct record *r) {
    unsigned count = 0;
    for (unsigned i = 0; i < r->group_count; i++)
        count += sites_is_standby(r, record_primary(&r->groups[i])->site);
    return count;
}

unsigned standby_needed_acks(const struct record_group *g) {
    return record_acks(g) ? record_acks(g) : record_election_acks(g);
}

bool standby_has_local_acks(const struct record_group *g, const struct record_member *primary) {
    unsigned count = 0;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
        count += m != primary && !m->leaving && strcmp(m->site, primary->site) == 0 &&
                 (!record_demands_other_zone(g) || record_are_apart(g, m, primary));
    return count >= standby_needed_acks(g);
}

bool standby_wants_mark(const struct record *r, const struct record_group *g, const struct record_member *m) {
    if (r->standby[0] == '\0' || strcmp(m->id, g->primary) == 0) return false;
    const char *primary_site = record_primary(g)->site;
    if (m->site[0] == '\0' || primary_site[0] == '\0') return m->standby;
    if (sites_is_standby(r, primary_site)) return m->standby && !sites_is_standby(r, m->site);
    return sites_is_standby(r, m->site);
}

bool standby_is_settled(const struct record *r, const struct record_group *g) {
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
        if (m->standby_coming || m->standby != standby_wants_mark(r, g, m)) return false;
    return !sites_is_standby(r, record_primary(g)->site);
}

const struct record_sentinel *standby_any_sentinel(const struct record *r, unsigned index) {
    if (index < r->sentinel_count) return &r->sentinels[index];
    index -= r->sentinel_count;
    return index < r->standby_sentinel_count ? &r->standby_sentinels[index] : NULL;
}

const struct record_sentinel *standby_find_sentinel(const struct record *r, struct slice id) {
    for (unsigned i = 0; i < r->standby_sentinel_count; i++)
        if (slice_eq(id, slice_of(r->standby_sentinels[i].id))) return &r->standby_sentinels[i];
    return record_sentinel(r, id);
}

int64_t standby_limit_quorum(const struct record *r, int64_t quorum) {
    int64_t majority = r->sentinel_count / 2 + 1;
    return r->standby[0] && quorum > majority ? majority : quorum;
}
