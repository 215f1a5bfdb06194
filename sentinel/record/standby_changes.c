/* A member's mark changes as the set of replicas does, and only when the primary acts on the group's latest
 * version:
 *
 *      unmarked ─► coming: its acknowledgements no longer count ─► standby: no failover needs it
 *          ▲                                                          │
 *          └──────────────────────────────────────────────────────────┘ */
#include "sentinel/record/standby_changes.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/rules.h"
#include <strings.h>

/* --- sentinels --- */

static bool is_at_address_of(const struct record_sentinel *a, const struct record_sentinel *b) {
    return a->port == b->port && strcasecmp(a->host, b->host) == 0;
}

bool record_add_standby_sentinel(struct record *r, const struct record_sentinel *s, struct buf *why) {
    struct record_sentinel kept[RECORD_SENTINELS_MAX];
    unsigned count = 0;
    bool is_taken = record_group_of(r, slice_of(s->id)) || record_sentinel(r, slice_of(s->id));
    for (unsigned i = 0; i < r->sentinel_count; i++)
        is_taken |= is_at_address_of(&r->sentinels[i], s);
    for (unsigned i = 0; i < r->group_count; i++)
        is_taken |= record_member_at(&r->groups[i], s->host, s->port) != NULL;
    for (unsigned i = 0; i < r->standby_sentinel_count; i++) {
        const struct record_sentinel *other = &r->standby_sentinels[i];
        if (strcmp(other->id, s->id) != 0 && !is_at_address_of(other, s)) kept[count++] = *other;
    }
    if (is_taken || count == RECORD_SENTINELS_MAX) {
        buf_append_str(why, is_taken ? "a voter or a server has this sentinel's address"
                                     : "the standby site has too many sentinels");
        return false;
    }
    kept[count++] = *s;
    memcpy(r->standby_sentinels, kept, count * sizeof(*kept));
    r->standby_sentinel_count = count;
    r->version++;
    return true;
}

/* Returns their number. Any beyond the limit are left out. */
static unsigned sentinels_at(const struct record *r, const char *site,
                             struct record_sentinel out[RECORD_SENTINELS_MAX]) {
    unsigned count = 0;
    const struct record_sentinel *s;
    for (unsigned i = 0; site[0] && count < RECORD_SENTINELS_MAX && (s = standby_any_sentinel(r, i)); i++)
        if (strcmp(s->site, site) == 0) out[count++] = *s;
    return count;
}

void record_keep_standby_sentinels(struct record *r, const struct record_sentinel *voter) {
    struct record_sentinel kept[RECORD_SENTINELS_MAX];
    unsigned count = sentinels_at(r, r->standby, kept);
    r->sentinel_count = r->standby_sentinel_count = 0;
    for (unsigned i = 0; i < count; i++)
        if (!is_at_address_of(&kept[i], voter)) r->standby_sentinels[r->standby_sentinel_count++] = kept[i];
}

/* --- naming the standby --- */

static bool can_serve(const struct record_group *g, const char *site, struct buf *why) {
    bool any = false;
    if (record_acks_from(g) == ACKS_OTHER_SITE) {
        buf_printf(why, "group '%s' demands acks from another site, and a standby gives none", g->name);
        return false;
    }
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        if (m->leaving || strcmp(m->site, site) != 0) continue;
        any = true;
        if (standby_has_local_acks(g, m)) continue;
        buf_printf(why, "group '%s' has too few replicas at %s for acks %u; add some, or lower acks", g->name,
                   site, standby_needed_acks(g));
        return false;
    }
    if (!any) buf_printf(why, "group '%s' has no server at %s", g->name, site);
    return any;
}

/* Older releases report no site, so this also refuses them. */
static bool is_at_either(const char *const sites[2], const char *site, const char *host, uint16_t port,
                         struct buf *why) {
    if (site[0] && (strcmp(site, sites[0]) == 0 || strcmp(site, sites[1]) == 0)) return true;
    if (site[0])
        buf_printf(why, "a standby needs exactly two sites, but there would be %s, %s and %s", sites[0],
                   sites[1], site);
    else
        buf_printf(why, "the site of %s:%u is not known yet; it needs the option 'site'", host, port);
    return false;
}

static bool has_two_sites(const struct record *r, const char *const sites[2], struct buf *why) {
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
            if (!is_at_either(sites, m->site, m->host, m->port, why)) return false;
    }
    const struct record_sentinel *s;
    for (unsigned i = 0; sites[1][0] && (s = standby_any_sentinel(r, i)); i++)
        if (!is_at_either(sites, s->site, s->host, s->port, why)) return false;
    if (sites[1][0] && strcmp(standby_other_site(r, sites[1]), sites[0]) == 0) return true;
    buf_printf(why, "a standby needs servers at %s, and at one other site", sites[0]);
    return false;
}

static bool move_votes(struct record *r, const char *site, struct buf *why) {
    struct record_sentinel voters[RECORD_SENTINELS_MAX];
    const char *main_site = standby_other_site(r, site);
    if (!has_two_sites(r, (const char *const[]){site, main_site}, why)) return false;
    for (unsigned i = 0; i < r->group_count; i++)
        if (!can_serve(&r->groups[i], main_site, why)) return false;
    unsigned count = sentinels_at(r, main_site, voters);
    if (count == 0) {
        buf_printf(why, "there is no sentinel at %s", main_site);
        return false;
    }
    memmove(r->standby, site, strlen(site) + 1);
    record_keep_standby_sentinels(r, &voters[0]);
    memcpy(r->sentinels, voters, count * sizeof(*voters));
    r->sentinel_count = count;
    return true;
}

bool record_set_standby(struct record *r, const char *site, struct buf *why) {
    if (site[0] && !move_votes(r, site, why)) return false;
    if (site[0] == '\0') {
        r->standby[0] = '\0';
        r->standby_sentinel_count = 0;
    }
    r->version++;
    for (unsigned i = 0; i < r->group_count; i++)
        r->groups[i].changed = r->version; /* see rule_may_cross */
    return true;
}

/* --- marks --- */

/* A new replica at the main site counts at once, because the primary may need it in order to report. Marking
 * a replica that writes depend on would stop them. */
static bool is_due(const struct record *r, const struct record_group *g, const struct record_member *m,
                   bool may_commit) {
    if (m->standby_coming) return may_commit;
    if (m->standby == standby_wants_mark(r, g, m)) return false;
    if (m->standby) return may_commit || (r->standby[0] && standby_is_main_site(r, m->site));
    return may_commit && standby_has_local_acks(g, record_primary(g));
}

bool record_marks_are_due(const struct record *r, const struct record_group *g, uint64_t epoch,
                          uint64_t version) {
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
        if (is_due(r, g, m, rule_may_commit_pending(g, epoch, version))) return true;
    return false;
}

bool record_settle_marks(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                         struct buf *why) {
    struct record_group *g = record_group(r, slice_of(group));
    if (g == NULL || !record_marks_are_due(r, g, epoch, version)) {
        buf_printf(why, "group '%s' changed meanwhile", group);
        return false;
    }
    bool was_alone = record_active_replicas(g) == 0;
    for (struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        if (!is_due(r, g, m, rule_may_commit_pending(g, epoch, version))) continue;
        bool wanted = standby_wants_mark(r, g, m);
        m->standby = wanted && m->standby_coming;
        m->standby_coming = wanted && !m->standby;
    }
    g->changed = ++r->version;
    if (was_alone && record_active_replicas(g)) record_note_version(g, RECORD_FIRST_REPLICA, g->changed);
    return true;
}
