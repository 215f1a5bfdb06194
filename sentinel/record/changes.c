/* The operations on the record that changes.h declares. Each one checks all of its preconditions, then
 * modifies the record, then calls bump_version. The result must be a record that record_parse accepts. */
#include "sentinel/record/changes.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/failover/stops.h"
#include "common/record/applied.h"
#include "common/sites/sites.h"
#include "common/sites/standby.h"
#include "common/sites/zones.h"
#include "sentinel/record/refusal.h"
#include "sentinel/record/rules.h"
#include <stdio.h>

/* Completes a change. Pass `g` if the change affects the group's quorums or its primary: that invalidates
 * any failover that began before it. */
static bool bump_version(struct record *r, struct record_group *g) {
    must_slow(g == NULL || record_primary(g) != NULL);
    r->version++;
    if (g) g->changed = r->version;
    return true;
}

static struct record_group *group_named(const struct record *r, const char *name, struct buf *why) {
    struct record_group *g = record_group(r, slice_of(name));
    if (g == NULL) fail(why, "there is no group '%s'", name);
    return g;
}

static struct record_member *member_of(const struct record_group *g, const char *id, struct buf *why) {
    struct record_member *m = record_member(g, slice_of(id));
    if (m == NULL) fail(why, "group '%s' has no member %s", g->name, id);
    return m;
}

/* Whether the address would parse again from the printed record. */
static bool is_address(const char *host, uint16_t port, struct buf *why) {
    struct buf text = {0};
    char read[RECORD_HOST_MAX + 1];
    uint16_t number;
    buf_printf(&text, strchr(host, ':') ? "[%s]:%u" : "%s:%u", host, port);
    bool valid = slot_map_parse_address(buf_slice(&text), read, &number);
    buf_deinit(&text);
    return valid || fail(why, "'%s' port %u is not a valid address", host, port);
}

/* Whether the address is valid and unused, except possibly by `id` itself. */
static bool is_free(const struct record *r, const char *id, const char *host, uint16_t port,
                    struct buf *why) {
    if (!is_address(host, port, why)) return false;
    const struct record_sentinel *s;
    for (unsigned i = 0; (s = standby_any_sentinel(r, i)); i++) {
        if (s->port == port && strcasecmp(s->host, host) == 0 && strcmp(s->id, id) != 0)
            return fail(why, "sentinel %s is at %s port %u", s->id, host, port);
    }
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_member *m = record_member_at(&r->groups[i], host, port);
        if (m && strcmp(m->id, id) != 0)
            return fail(why, "%s port %u is a member of group '%s' already", host, port, r->groups[i].name);
    }
    return true;
}

static void set_text(char **to, const char *text) {
    mem_free(*to);
    *to = mem_strdup(text);
}

/* A node is moving to host:port. Addresses must stay unique, so the previous holder gets the vacated
 * address until its real one is discovered. */
static void swap_address(struct record *r, const char *host, uint16_t port, const char *free_host,
                         uint16_t free_port) {
    struct record_sentinel *s;
    for (unsigned i = 0; (s = (struct record_sentinel *)standby_any_sentinel(r, i)); i++) {
        if (s->port != port || strcasecmp(s->host, host) != 0) continue;
        memmove(s->host, free_host, strlen(free_host) + 1);
        s->port = free_port;
    }
    for (unsigned i = 0; i < r->group_count; i++) {
        struct record_member *m = record_member_at(&r->groups[i], host, port);
        if (m == NULL) continue;
        set_text(&m->host, free_host);
        m->port = free_port;
    }
}

static bool is_new_id(const struct record *r, const char *id, struct buf *why) {
    if (!record_is_id(slice_of(id)))
        return fail(why, "'%s' is not an id of %d hex digits", id, RECORD_ID_LEN);
    if (record_group_of(r, slice_of(id)) || standby_find_sentinel(r, slice_of(id)))
        return fail(why, "%s is in the record already", id);
    return true;
}

/* --- sentinels --- */

static struct record_sentinel sentinel_of(const char *id, const char *host, uint16_t port) {
    struct record_sentinel s = {.port = port};
    snprintf(s.id, sizeof(s.id), "%s", id);
    snprintf(s.host, sizeof(s.host), "%s", host);
    return s;
}

void record_bootstrap(struct record *r, const char *id, const char *host, uint16_t port) {
    record_deinit(r);
    r->version = r->configuration = 1;
    r->sentinels[r->sentinel_count++] = sentinel_of(id, host, port);
}

/* Returns whether it was a sentinel of the standby site. */
static bool unlist_standby_sentinel(struct record *r, const char *id) {
    for (unsigned i = 0; i < r->standby_sentinel_count; i++) {
        struct record_sentinel *s = &r->standby_sentinels[i];
        if (strcmp(s->id, id) != 0) continue;
        memmove(s, s + 1, (--r->standby_sentinel_count - i) * sizeof(*s));
        return true;
    }
    return false;
}

static int sentinel_index(const struct record *r, const char *id, struct buf *why) {
    const struct record_sentinel *s = record_sentinel(r, slice_of(id));
    if (s == NULL) fail(why, "there is no sentinel %s", id);
    return s ? (int)(s - r->sentinels) : -1;
}

bool record_add_sentinel(struct record *r, const char *id, const char *host, uint16_t port, struct buf *why) {
    if (!is_address(host, port, why)) return false;
    const struct record_sentinel *known = record_sentinel(r, slice_of(id));
    if (known) {
        if (known->port == port && strcasecmp(known->host, host) == 0)
            return fail(why, "sentinel %s is at %s port %u already", id, host, port);
        swap_address(r, host, port, known->host, known->port);
        struct record_sentinel *moved = &r->sentinels[known - r->sentinels];
        snprintf(moved->host, sizeof(moved->host), "%s", host);
        moved->port = port;
        return bump_version(r, NULL);
    }
    if (!is_new_id(r, id, why) || !is_free(r, id, host, port, why)) return false;
    if (r->sentinel_count == RECORD_SENTINELS_MAX)
        return fail(why, "the limit of %d sentinels is reached", RECORD_SENTINELS_MAX);
    r->sentinels[r->sentinel_count++] = sentinel_of(id, host, port);
    return bump_version(r, NULL);
}

bool record_remove_sentinel(struct record *r, const char *id, struct buf *why) {
    if (unlist_standby_sentinel(r, id)) return bump_version(r, NULL);
    int at = sentinel_index(r, id, why);
    if (at < 0) return false;
    if (r->sentinel_count == 1) return fail(why, "it is the last sentinel");
    memmove(r->sentinels + at, r->sentinels + at + 1,
            (--r->sentinel_count - (unsigned)at) * sizeof(*r->sentinels));
    return bump_version(r, NULL);
}

bool record_forget_sentinel(struct record *r, const char *id, struct buf *why) {
    if (!record_remove_sentinel(r, id, why)) return false;
    if (r->forgotten_count == RECORD_FORGOTTEN_MAX)
        memmove(r->forgotten, r->forgotten + 1, --r->forgotten_count * sizeof(*r->forgotten));
    memcpy(r->forgotten[r->forgotten_count++], id, sizeof(*r->forgotten));
    return true;
}

bool record_replace_sentinel(struct record *r, const char *old_id, const char *new_id, const char *host,
                             uint16_t port, struct buf *why) {
    int at = sentinel_index(r, old_id, why);
    if (at < 0 || !is_new_id(r, new_id, why) || !is_free(r, old_id, host, port, why)) return false;
    r->sentinels[at] = sentinel_of(new_id, host, port);
    return bump_version(r, NULL);
}

/* --- groups --- */

static void append_member(struct record_group *g, const char *id, const char *host, uint16_t port) {
    g->members = mem_realloc(g->members, (g->member_count + 1) * sizeof(*g->members));
    struct record_member *m = &g->members[g->member_count++];
    *m = (struct record_member){.host = mem_strdup(host), .port = port};
    memcpy(m->id, id, sizeof(m->id));
}

bool record_add_group(struct record *r, const char *name, const char *member_id, const char *host,
                      uint16_t port, struct buf *why) {
    if (!record_is_name(slice_of(name)))
        return fail(why, "a group name must be 1 to %d printable characters without spaces, commas or quotes",
                    RECORD_NAME_MAX);
    if (record_group(r, slice_of(name))) return fail(why, "there is a group '%s' already", name);
    if (r->group_count == RECORD_GROUPS_MAX)
        return fail(why, "the limit of %d groups is reached", RECORD_GROUPS_MAX);
    if (!is_new_id(r, member_id, why) || !is_free(r, member_id, host, port, why)) return false;
    struct record_group g = {.epoch = 1};
    memcpy(g.name, name, strlen(name));
    memcpy(g.primary, member_id, sizeof(g.primary));
    append_member(&g, member_id, host, port);
    r->groups = mem_realloc(r->groups, (r->group_count + 1) * sizeof(g));
    r->groups[r->group_count] = g;
    return bump_version(r, &r->groups[r->group_count++]);
}

/* Takes the group at `index` out of a table of slots; the groups after it move up. */
static void remove_from_table(uint16_t *table, unsigned index) {
    for (unsigned slot = 0; table && slot < SLOTS_COUNT; slot++) {
        if (table[slot] == index)
            table[slot] = SLOT_MAP_NONE;
        else if (table[slot] != SLOT_MAP_NONE && table[slot] > index)
            table[slot]--;
    }
}

bool record_remove_group(struct record *r, const char *name, struct buf *why) {
    struct record_group *g = group_named(r, name, why);
    if (g == NULL) return false;
    if (record_is_moving(r, name))
        return fail(why, "group '%s' is moving slots; wait for that, or stop it with 'torc-ctl cancel'",
                    name);
    if (g->slots) return fail(why, "group '%s' owns %u slots; give them to others first", name, g->slots);
    unsigned at = (unsigned)(g - r->groups);
    record_group_deinit(g);
    memmove(g, g + 1, (--r->group_count - at) * sizeof(*g));
    remove_from_table(r->owner, at);
    remove_from_table(r->releaser, at);
    return bump_version(r, NULL);
}

/* A NULL `value` removes the setting. */
static void put_setting(struct record_group *g, const char *name, const char *value) {
    unsigned at = 0;
    while (at < g->setting_count && strcmp(g->settings[at].name, name) != 0)
        at++;
    if (value && at < g->setting_count) {
        set_text(&g->settings[at].value, value);
    } else if (value) {
        g->settings = mem_realloc(g->settings, (g->setting_count + 1) * sizeof(*g->settings));
        g->settings[g->setting_count++] = (struct record_setting){mem_strdup(name), mem_strdup(value)};
    } else if (at < g->setting_count) {
        mem_free(g->settings[at].name);
        mem_free(g->settings[at].value);
        memmove(g->settings + at, g->settings + at + 1, (--g->setting_count - at) * sizeof(*g->settings));
    }
}

bool record_set(struct record *r, const char *group, const char *name, const char *value, struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    if (g == NULL) return false;
    if (!record_is_name(slice_of(name)) ||
        (value && (value[0] == '\0' || value[0] == ' ' || strpbrk(value, "\r\n"))))
        return fail(why, "a setting needs a name and a single-line value");
    put_setting(g, name, value);
    return bump_version(r, NULL);
}

bool record_note_applied(struct record *r, struct slice expected, struct slice text, struct buf *why) {
    if (!slice_eq(applied_text(r), expected))
        return fail(why, "the note of applied files has changed meanwhile");
    applied_set(r, text);
    return bump_version(r, NULL);
}

bool record_has_withdrawn(const struct record_group *g, const char *sentinel_id) {
    const char *ids = record_setting(g, "removed-by");
    return ids && strstr(ids, sentinel_id);
}

bool record_set_withdrawn(struct record *r, const char *group, const char *sentinel_id, bool withdrawn,
                          struct buf *why) {
    const struct record_group *g = group_named(r, group, why);
    struct buf ids = {0};
    unsigned count = 0;
    if (g == NULL) return false;
    for (unsigned i = 0; i < r->sentinel_count; i++) {
        const char *id = r->sentinels[i].id;
        if (strcmp(id, sentinel_id) == 0 ? withdrawn : record_has_withdrawn(g, id))
            buf_printf(&ids, count++ ? ",%s" : "%s", id);
    }
    bool ok = count == r->sentinel_count && g->slots == 0
                  ? record_remove_group(r, group, why)
                  : record_set(r, group, "removed-by", count ? buf_cstr(&ids) : NULL, why);
    buf_deinit(&ids);
    return ok;
}

/* At most one group can be serving a slot: its
 * releaser if it has one, and otherwise its owner. An owner that was still waiting has nothing to release. */
void record_set_owner(struct record *r, unsigned slot, uint16_t owner) {
    if (r->owner == NULL) r->owner = record_slot_table();
    if (r->releaser == NULL) r->releaser = record_slot_table();
    uint16_t former = r->owner[slot];
    if (former == owner) return;
    if (former != SLOT_MAP_NONE) r->groups[former].slots--;
    if (owner != SLOT_MAP_NONE) r->groups[owner].slots++;
    r->owner[slot] = owner;
    if (r->releaser[slot] == SLOT_MAP_NONE && former != SLOT_MAP_NONE) {
        r->releaser[slot] = former;
        r->groups[former].release_version = r->version + 1;
    } else if (r->releaser[slot] == owner) {
        r->releaser[slot] = SLOT_MAP_NONE; /* it returns before any other group has served it */
    }
}

bool record_assign_slots(struct record *r, const char *group, const char *slots, struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    if (g == NULL) return false;
    if (move_plan_is_active(&r->plan) || move_is_active(&r->move))
        return fail(why, "slots are being moved; wait for that, or stop it with 'torc-ctl cancel'");
    unsigned first, last;
    for (struct slice rest = slice_of(slots); rest.len;)
        if (!slots_next_range(&rest, &first, &last))
            return fail(why, "'%.64s' is not a list of slots such as 0-5460,9000", slots);
    if (r->owner == NULL) r->owner = record_slot_table();
    uint16_t index = (uint16_t)(g - r->groups);
    bool listed[SLOTS_COUNT] = {0};
    for (struct slice rest = slice_of(slots); rest.len;) {
        slots_next_range(&rest, &first, &last);
        for (unsigned slot = first; slot <= last; slot++)
            listed[slot] = true;
    }
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (listed[slot] && !sites_may_own_slot(r, slot, g, why)) return false;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (listed[slot] || r->owner[slot] == index)
            record_set_owner(r, slot, listed[slot] ? index : SLOT_MAP_NONE);
    return bump_version(r, NULL);
}

bool record_confirm_release(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                            struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    if (g == NULL) return false;
    if (g->release_version == 0) return fail(why, "group '%s' is releasing no slots", group);
    if (g->epoch != epoch || version < g->release_version)
        return fail(why, "group '%s' changed meanwhile", group);
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (r->releaser[slot] == g - r->groups) r->releaser[slot] = SLOT_MAP_NONE;
    g->release_version = 0;
    return bump_version(r, NULL);
}

/* --- members --- */

bool record_add_member(struct record *r, const char *group, const char *member_id, const char *host,
                       uint16_t port, struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    if (g == NULL || !is_new_id(r, member_id, why) || !is_free(r, member_id, host, port, why)) return false;
    if (g->member_count == RECORD_MEMBERS_MAX)
        return fail(why, "group '%s' has reached the limit of %d members", group, RECORD_MEMBERS_MAX);
    append_member(g, member_id, host, port);
    g->members[g->member_count - 1].standby = r->standby[0] != '\0'; /* until its site is known */
    return bump_version(r, g);
}

void record_note_version(struct record_group *g, const char *setting, uint64_t version) {
    char text[24];
    snprintf(text, sizeof(text), "%llu", (unsigned long long)version);
    put_setting(g, setting, text);
}

bool record_add_replica(struct record *r, const char *group, const char *member_id, const char *host,
                        uint16_t port, struct buf *why) {
    if (!record_add_member(r, group, member_id, host, port, why)) return false;
    struct record_group *g = group_named(r, group, why);
    if (r->standby[0] == '\0' && record_active_replicas(g) == 1)
        record_note_version(g, RECORD_FIRST_REPLICA, g->changed);
    return true;
}

bool record_confirm_first_replica(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                                  struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    if (g == NULL) return false;
    if (g->epoch != epoch || !record_setting(g, RECORD_FIRST_REPLICA) ||
        record_primary_may_be_alone(g, version))
        return fail(why, "group '%s' changed meanwhile", group);
    put_setting(g, RECORD_FIRST_REPLICA, NULL);
    return bump_version(r, NULL);
}

bool record_move_member(struct record *r, const char *group, const char *member_id, const char *host,
                        uint16_t port, struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    struct record_member *m = g ? member_of(g, member_id, why) : NULL;
    if (m == NULL || !is_address(host, port, why)) return false;
    if (m->port == port && strcasecmp(m->host, host) == 0)
        return fail(why, "%s already has that address", member_id);
    swap_address(r, host, port, m->host, m->port);
    set_text(&m->host, host);
    m->port = port;
    return bump_version(r, NULL);
}

static void delete_member(struct record_group *g, struct record_member *m) {
    mem_free(m->host);
    memmove(m, m + 1, (--g->member_count - (unsigned)(m - g->members)) * sizeof(*m));
}

/* The number of replicas that can acknowledge writes after pending changes. */
static unsigned remaining_replicas(const struct record_group *g) {
    unsigned count = 0;
    for (unsigned i = 0; i < g->member_count; i++)
        count += !g->members[i].leaving && !g->members[i].standby && !g->members[i].standby_coming;
    return count - 1;
}

bool record_remove_member(struct record *r, const char *group, const char *member_id, struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    struct record_member *m = g ? member_of(g, member_id, why) : NULL;
    if (m == NULL) return false;
    if (strcmp(m->id, g->primary) == 0)
        return fail(why, "%s:%u is the primary of group '%s'; let another take over first", m->host, m->port,
                    group);
    if (m->standby) {
        delete_member(g, m);
        return bump_version(r, g);
    }
    if (m->leaving) return fail(why, "%s:%u is leaving already", m->host, m->port);
    if (g->acks && remaining_replicas(g) - 1 < record_acks(g))
        return fail(why, "writes of group '%s' need %u replicas", group, record_acks(g));
    if (record_demands_other_zone(g) && record_are_apart(g, m, record_primary(g)) &&
        zones_replicas_elsewhere(g, record_primary(g)) <= record_acks(g))
        return fail(why, "writes of group '%s' need %u of its replicas in other %ss than the primary's",
                    group, record_acks(g), zones_noun(record_acks_from(g)));
    if (g->acks || g->coming)
        m->leaving = true;
    else
        delete_member(g, m);
    return bump_version(r, g);
}

static bool has_replicas_elsewhere(const struct record_group *present, unsigned acks, enum acks_from from,
                                   struct buf *why) {
    struct record_group g = *present;
    g.other_site = from == ACKS_OTHER_SITE;
    const char *noun = zones_noun(from);
    unsigned elsewhere = zones_replicas_elsewhere(&g, record_primary(&g));
    if (acks == 0) return fail(why, "another %s can be demanded only of 1 or more acknowledgements", noun);
    for (const struct record_member *m = g.members; m < g.members + g.member_count; m++)
        if (record_acks_domain(&g, m)[0] == '\0' && !m->leaving)
            return fail(why, "the %s of %s:%u is not known yet; it needs %s", noun, m->host, m->port,
                        g.other_site ? "the option 'site'" : "an availability-zone");
    if (elsewhere >= acks && elsewhere >= record_setting_number(&g, RECORD_PROMISED, 0)) return true;
    return fail(
        why,
        "group '%s' has only %u of its replicas outside the primary's %s, so writes would wait forever%s",
        g.name, elsewhere, noun,
        record_active_replicas(&g) + 1 < g.member_count ? "; replicas at the standby site do not count" : "");
}

bool record_set_acks(struct record *r, const char *group, unsigned acks, struct buf *why) {
    return record_set_zoned_acks(r, group, acks, ACKS_ANYWHERE, why);
}

/* Counting fewer replicas leaves the usual fence quorum valid, so the demand itself takes one step. */
bool record_set_zoned_acks(struct record *r, const char *group, unsigned acks, enum acks_from from,
                           struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    if (g == NULL) return false;
    if (acks > remaining_replicas(g))
        return fail(why, "group '%s' has %u replicas%s", group, remaining_replicas(g),
                    r->standby[0] ? " at the main site" : "");
    if (from != ACKS_ANYWHERE && !has_replicas_elsewhere(g, acks, from, why)) return false;
    if (acks == g->acks && g->coming == 0 && from == record_acks_from(g))
        return fail(why, "the group already requires that many acknowledgements");
    g->other_zone = from != ACKS_ANYWHERE;
    g->other_site = from == ACKS_OTHER_SITE;
    g->zones_proven = 0;
    g->coming = acks > g->acks ? acks : 0;
    if (acks < g->acks) g->acks = acks;
    return bump_version(r, g);
}

bool record_commit_pending(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                           struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    if (g == NULL) return false;
    if (!rule_may_commit_pending(g, epoch, version)) return fail(why, "group '%s' changed meanwhile", group);
    unsigned members = g->member_count, coming = g->coming;
    if (coming) g->acks = coming;
    g->coming = 0;
    for (unsigned i = members; i-- > 0;)
        if (g->members[i].leaving) delete_member(g, &g->members[i]);
    if (coming == 0 && members == g->member_count) return fail(why, "no change is pending");
    return bump_version(r, g);
}

bool record_readmit_member(struct record *r, const char *group, const char *member_id, uint64_t epoch,
                           struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    struct record_member *m = g ? member_of(g, member_id, why) : NULL;
    if (m == NULL) return false;
    if (!m->away || g->epoch != epoch)
        return fail(why, "%s is not away, or the epoch has changed", member_id);
    m->away = false;
    return bump_version(r, g);
}

bool record_replace_member(struct record *r, const char *group, const char *member_id, const char *new_id,
                           struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    struct record_member *m = g ? member_of(g, member_id, why) : NULL;
    if (m == NULL || !is_new_id(r, new_id, why)) return false;
    if (strcmp(m->id, g->primary) == 0) return fail(why, "%s is the primary", member_id);
    memcpy(m->id, new_id, sizeof(m->id));
    m->away = true;
    return bump_version(r, g);
}

bool record_set_run(struct record *r, const char *group, uint64_t epoch, const char *run, struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    if (g == NULL) return false;
    if (g->epoch != epoch || g->run[0])
        return fail(why, "the run id of the primary of group '%s' is already recorded", group);
    if (!record_is_id(slice_of(run))) return fail(why, "'%s' is not a run id", run);
    memcpy(g->run, run, sizeof(g->run));
    return bump_version(r, g);
}

bool record_set_promised(struct record *r, const char *group, uint64_t epoch, unsigned replicas,
                         struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    char text[16];
    if (g == NULL) return false;
    if (g->epoch != epoch || record_setting_number(g, RECORD_PROMISED, 0) == replicas)
        return fail(why, "group '%s' changed meanwhile", group);
    snprintf(text, sizeof(text), "%u", replicas);
    put_setting(g, RECORD_PROMISED, replicas ? text : NULL);
    return bump_version(r, g); /* a failover that began without knowing the promise must start again */
}

bool record_note_stop(struct record *r, const char *group, const char *name, const char *text,
                      struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    if (g == NULL) return false;
    const char *known = record_setting(g, name);
    if (g->run[0] == '\0' || strncmp(text, g->run, RECORD_ID_LEN) != 0 || (known && strcmp(known, text) == 0))
        return fail(why, "group '%s' changed meanwhile", group);
    if (text[strspn(text, "0123456789abcdef ")]) return fail(why, "that is not a position");
    put_setting(g, name, text);
    /* Without acks, a failover that began without knowing the position must start again. */
    return bump_version(r, record_election_acks(g) ? NULL : g);
}

/* --- zones and sites --- */

static bool set_zone(char to[RECORD_ZONE_MAX + 1], const char *zone, struct buf *why) {
    if (zone[0] && !zones_is_name(slice_of(zone)))
        return fail(why, "'%.64s' is not the name of a zone", zone);
    if (strcmp(to, zone) == 0) return fail(why, "the record has that zone already");
    memcpy(to, zone, strlen(zone) + 1);
    return true;
}

bool record_set_sentinel_zone(struct record *r, const char *id, const char *zone, struct buf *why) {
    int at = sentinel_index(r, id, why);
    return at >= 0 && set_zone(r->sentinels[at].zone, zone, why) && bump_version(r, NULL);
}

bool record_set_member_zone(struct record *r, const char *group, const char *member_id, const char *zone,
                            struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    struct record_member *m = g ? member_of(g, member_id, why) : NULL;
    return m && set_zone(m->zone, zone, why) && bump_version(r, g->other_zone ? g : NULL);
}

bool record_set_sentinel_site(struct record *r, const char *id, const char *site, struct buf *why) {
    int at = sentinel_index(r, id, why);
    return at >= 0 && set_zone(r->sentinels[at].site, site, why) && bump_version(r, NULL);
}

bool record_set_member_site(struct record *r, const char *group, const char *member_id, const char *site,
                            struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    struct record_member *m = g ? member_of(g, member_id, why) : NULL;
    return m && set_zone(m->site, site, why) && bump_version(r, g->other_zone || r->standby[0] ? g : NULL);
}

bool record_prove_zones(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                        struct buf *why) {
    struct record_group *g = group_named(r, group, why);
    if (g == NULL) return false;
    if (!g->other_zone || g->acks == 0 || zones_are_proven(g) || !rule_may_commit_pending(g, epoch, version))
        return fail(why, "group '%s' changed meanwhile", group);
    g->zones_proven = g->changed;
    return bump_version(r, NULL);
}

/* --- the end of a failover --- */

static void note_possible_loss(struct record_group *g, const struct record_promotion *p) {
    static const char *const causes[] = {
        [LOSS_CRASH] = "crash", [LOSS_FORCED] = "forced", [LOSS_TIMEOUT] = "timeout"};
    char text[64];
    snprintf(text, sizeof(text), "%llu %llu %s", (unsigned long long)g->epoch, (unsigned long long)p->offset,
             causes[p->loss]);
    put_setting(g, RECORD_POSSIBLE_LOSS, text);
}

/* The members at the site of `next` form the group's quorums from now on. After a forced failover to a
 * standby that lacks replicas for `acks`, the main site's count too, or it could never hand back. */
static void activate_site(const struct record *r, struct record_group *g, const struct record_member *next,
                          bool lacks_replicas) {
    bool needs_all = sites_is_standby(r, next->site) && (lacks_replicas || !standby_has_local_acks(g, next));
    for (struct record_member *m = g->members; m < g->members + g->member_count; m++)
        m->standby = strcmp(m->site, next->site) != 0 && !needs_all;
}

/* A primary that is promoted again may fail again before a replica has its files' data. So RECORD_AWAITED
 * passes to its new run. */
static void pass_on_awaited(struct record_group *g, const struct record_promotion *p) {
    const char *note = record_setting(g, RECORD_AWAITED);
    char text[RECORD_ID_LEN + 48];
    bool stays = note && strcmp(g->primary, p->primary) == 0 && g->run[0] && p->run[0] &&
                 strncmp(note, g->run, RECORD_ID_LEN) == 0;
    if (stays) snprintf(text, sizeof(text), "%s%s", p->run, note + RECORD_ID_LEN);
    put_setting(g, RECORD_AWAITED, stays ? text : NULL);
}

bool record_promote(struct record *r, const struct record_promotion *p, struct buf *why) {
    struct record_group *g = group_named(r, p->group, why);
    struct record_member *next = g ? member_of(g, p->primary, why) : NULL;
    if (next == NULL) return false;
    if (!rule_still_applies(r, g, p)) return fail(why, "group '%s' changed meanwhile", p->group);
    rule_assert_next_epoch(g, p->epoch + 1);
    for (unsigned i = 0; rule_replicas_start_away(r, g) && i < g->member_count; i++)
        g->members[i].away |= !g->members[i].standby;
    next->away = false;
    if (next->standby) activate_site(r, g, next, p->lacks_replicas);
    if (strcmp(g->primary, next->id) != 0) put_setting(g, RECORD_FIRST_REPLICA, NULL);
    if (strcmp(g->run, p->run) != 0) {
        put_setting(g, RECORD_STOPPED_AT, NULL);
        put_setting(g, RECORD_REACHED, NULL);
    }
    pass_on_awaited(g, p);
    memcpy(g->primary, next->id, sizeof(g->primary));
    memcpy(g->run, p->run, sizeof(g->run));
    g->epoch = p->epoch + 1;
    if (p->loss != LOSS_NONE) note_possible_loss(g, p);
    g->coming = 0;
    g->other_zone &= g->acks > 0;
    for (unsigned i = 0; i < g->member_count; i++)
        g->members[i].leaving = g->members[i].standby_coming = false;
    return bump_version(r, g);
}
