/* Tracks the observed state of every member and acts on it, except for failovers. It detects failures,
 * renews the primary's lease, pushes the record to members, sends REPLICAOF to real Redis servers, and
 * makes small repairs to the record.
 *
 *      silence or lost connection ─► sdown ─► vote sent to all sentinels ─► quorum: odown ─► coordinator.c */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/sites/zones.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/failover/rules.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/defaults.h"
#include "sentinel/record/rules.h"
#include "sentinel/record/standby_changes.h"

#define SWEEP_US       25000
#define SLEPT_US       75000   /* a sweep that is later than this means that the process was suspended */
#define CALM_US        1000000 /* the controller rests only after this long without a disturbance */
#define BEAT_US        100000  /* interval between a Torc server's heartbeats */
#define PUSH_RETRY_US  1000000
#define VOTE_REPEAT_US 1000000
#define BEHIND_US      3000000                        /* time that a new primary gets to start its epoch */
#define LOSS_NOTE_US   (24 * 3600 * (int64_t)1000000) /* how long the record mentions a possible loss */
#define STAGGER_US     100000

/* --- mirroring the record's groups and members --- */

struct watched_group *watch_group(const struct controller *c, const char *name) {
    return map_get(&c->names, slice_of(name));
}

const struct record_group *watch_record_group(const struct controller *c, const struct watched_group *w) {
    must(w >= c->groups && w < c->groups + c->record.group_count);
    return &c->record.groups[w - c->groups];
}

struct watched_member *watch_primary(const struct controller *c, const struct watched_group *w) {
    const struct record_group *g = watch_record_group(c, w);
    return w->members[record_primary(g) - g->members];
}

static void forget_group(struct watched_group *w) {
    coordinator_end(w);
    mem_free(w->members);
}

void watch_deinit(struct controller *c) {
    for (unsigned i = 0; i < c->group_count; i++)
        forget_group(&c->groups[i]);
    mem_free(c->groups);
    size_t cursor = 0;
    struct slice id;
    void *member;
    while (map_next(&c->members, &cursor, &id, &member))
        mem_free(member);
}

static struct watched_member *track_member(struct controller *c, const struct record_member *m,
                                           unsigned group, unsigned index) {
    struct watched_member *found = map_get(&c->members, slice_of(m->id));
    if (found == NULL) {
        found = mem_zalloc(sizeof(*found));
        memcpy(found->id, m->id, sizeof(m->id));
        found->heard_us = c->now_us;
        found->observed.priority = 100;
        map_put(&c->members, slice_of(m->id), found);
    }
    found->group = group;
    found->index = index;
    return found;
}

static bool same_text(const char *a, const char *b) {
    return a && b ? strcmp(a, b) == 0 : a == b;
}

/* Whether a group is unchanged in everything that its members need to know. */
static bool is_same(const struct record_group *a, const struct record_group *b) {
    if (a->changed != b->changed || a->epoch != b->epoch || a->member_count != b->member_count ||
        a->setting_count != b->setting_count || a->slots != b->slots ||
        a->release_version != b->release_version || !same_text(a->home.site, b->home.site) ||
        a->home.only != b->home.only)
        return false;
    for (unsigned i = 0; i < a->member_count; i++)
        if (a->members[i].port != b->members[i].port || !same_text(a->members[i].host, b->members[i].host) ||
            !same_text(a->members[i].site, b->members[i].site))
            return false;
    for (unsigned i = 0; i < a->setting_count; i++)
        if (!same_text(a->settings[i].name, b->settings[i].name) ||
            !same_text(a->settings[i].value, b->settings[i].value))
            return false;
    return true;
}

static bool same_table(const uint16_t *a, const uint16_t *b) {
    return a && b ? memcmp(a, b, SLOTS_COUNT * sizeof(*a)) == 0 : a == b;
}

static bool same_sentinels(const struct record *a, const struct record *b) {
    if (a->configuration != b->configuration || a->sentinel_count != b->sentinel_count) return false;
    for (unsigned i = 0; i < a->sentinel_count; i++) {
        const struct record_sentinel *x = &a->sentinels[i], *y = &b->sentinels[i];
        if (strcmp(x->id, y->id) != 0 || strcmp(x->host, y->host) != 0 || x->port != y->port) return false;
    }
    return true;
}

/* Whether the lines about sites that concern all groups are unchanged. */
static bool same_sites(const struct record *a, const struct record *b) {
    if (!same_text(a->standby, b->standby) || a->round_trip_count != b->round_trip_count ||
        a->pin_home_count != b->pin_home_count)
        return false;
    for (unsigned i = 0; i < a->round_trip_count; i++)
        if (a->round_trips[i].ms != b->round_trips[i].ms) return false;
    for (unsigned i = 0; i < a->pin_home_count; i++) {
        const struct record_home *x = &a->pin_homes[i].home, *y = &b->pin_homes[i].home;
        if (!same_text(x->site, y->site) || x->only != y->only) return false;
    }
    for (unsigned i = 0; i < a->sentinel_count && i < b->sentinel_count; i++)
        if (!same_text(a->sentinels[i].site, b->sentinels[i].site)) return false;
    return true;
}

/* Whether a member has lost its data and its fences. This matters only in groups that elect with a quorum. */
static bool lost_its_disk(const struct controller *c, const struct watched_group *w,
                          const struct watched_member *m) {
    const struct record_group *g = watch_record_group(c, w);
    const struct observed_state *s = &m->observed;
    return record_election_acks(g) && s->guarded && s->state == MEMBER_FREE && s->version == 0 &&
           !g->members[m->index].away &&
           (m != watch_primary(c, w) || (g->run[0] && strcmp(g->run, s->run) != 0));
}

/* Whether the member, as the primary, would ignore the group's demand for another zone, or could never meet
 * it. */
static bool cannot_meet_zone_demand(const struct record_group *g, const struct watched_member *m) {
    return record_demands_other_zone(g) &&
           (!m->observed.obeys_zones || record_acks_domain(g, &g->members[m->index])[0] == '\0');
}

/* Sends the record to a member that has an outdated one, at most once per PUSH_RETRY_US. */
static void push_record(struct controller *c, struct watched_group *w, struct watched_member *m) {
    const struct record_group *g = watch_record_group(c, w);
    bool silent = m->down && m->heard_us != c->now_us;
    if (!m->observed.guarded || silent || m->observed.version >= w->required_version ||
        lost_its_disk(c, w, m) || c->now_us < m->pushed_us + PUSH_RETRY_US)
        return;
    /* It may win an election by its data. Without the record it takes no write (see is_unusable). */
    if (record_demands_other_zone(g) && !m->observed.obeys_zones && m == watch_primary(c, w)) return;
    if (distribution_send(c, w, m)) m->pushed_us = c->now_us;
}

void controller_member_needs_whole(struct controller *c, const char *member_id, int64_t now_us) {
    struct watched_member *m = map_get(&c->members, slice_of(member_id));
    if (m == NULL) return;
    controller_enter(c, now_us);
    m->needs_whole = true;
    m->pushed_us = 0;
    push_record(c, &c->groups[m->group], m);
    controller_leave(c);
}

/* Reads a setting in milliseconds, capped so that adding it to a time cannot overflow. */
static int64_t setting_us(const struct record_group *g, const char *name, int64_t default_ms) {
    int64_t ms = record_setting_number(g, name, default_ms);
    return ms < INT64_MAX / 2000 ? ms * 1000 : INT64_MAX / 2;
}

/* The default depends on the kind of the primary. Until that has been heard, its replicas stand for it. */
static void update_down_after(const struct controller *c, struct watched_group *w) {
    const struct watched_member *p = watch_primary(c, w);
    bool is_redis = p->heard && !p->observed.guarded;
    for (unsigned i = 0; !p->heard && i < w->member_count; i++)
        is_redis |= w->members[i]->heard && !w->members[i]->observed.guarded;
    w->down_after_us = setting_us(watch_record_group(c, w), "down-after-milliseconds",
                                  is_redis ? REDIS_DOWN_AFTER_MS : DOWN_AFTER_MS);
}

static void next_epoch(struct controller *c, struct watched_group *w, const struct record_group *before) {
    const struct record_group *g = watch_record_group(c, w);
    w->promoted_us = c->now_us;
    if (strcmp(before->primary, g->primary) != 0) w->last.persisted_epoch = w->last.persisted = 0;
    coordinator_next_epoch(w, before, g);
    report_promotion(c, w, before->primary);
}

/* Rebuilds c->groups for the new record. Groups are matched by name and members by id, so that they keep
 * their fences, failovers and observed state. */
void watch_record(struct controller *c, const struct record *before) {
    controller_disturb(c, c->now_us);
    struct watched_group *old = c->groups;
    unsigned old_count = c->group_count;
    bool sentinels = same_sentinels(before, &c->record), moves_differ = migration_differs(before, &c->record);
    bool sites = same_sites(before, &c->record);
    bool map = !same_table(before->owner, c->record.owner) ||
               !same_table(before->releaser, c->record.releaser) || moves_differ ||
               colocation_is_on(&before->colocation) != colocation_is_on(&c->record.colocation) ||
               before->pin_change.id != c->record.pin_change.id ||
               before->pin_change.state != c->record.pin_change.state ||
               before->pin_change.stage != c->record.pin_change.stage;
    c->group_count = c->record.group_count;
    c->groups = mem_zalloc((c->group_count + 1) * sizeof(*c->groups));
    struct map names = c->names;
    map_init(&c->names, rng_next(&c->rng));
    for (unsigned i = 0; i < c->group_count; i++)
        map_put(&c->names, slice_of(c->record.groups[i].name), &c->groups[i]);
    for (unsigned i = 0; i < c->group_count; i++) {
        const struct record_group *g = &c->record.groups[i];
        struct watched_group *w = &c->groups[i], *previous = map_remove(&names, slice_of(g->name));
        const struct record_group *previous_group = previous ? &before->groups[previous - old] : NULL;
        bool same = previous && is_same(previous_group, g);
        if (previous) {
            *w = *previous;
            previous->members = NULL;
            previous->failover = NULL;
        }
        memcpy(w->name, g->name, sizeof(g->name));
        if (!same || !sentinels || !sites || before->deployment != c->record.deployment)
            w->required_version = w->own_version = c->record.version;
        if (moves_differ &&
            (move_involves(&before->move, g->name) || move_involves(&c->record.move, g->name)))
            w->own_version = c->record.version;
        if (previous_group == NULL || previous_group->slots == 0) w->slots_version = c->record.version;
        if (!same && (g->slots || g->release_version || record_is_moving(&c->record, g->name))) map = true;
        if (!sentinels) memset(w->votes, 0, sizeof(w->votes));
        if (w->renewed_us == 0) w->renewed_us = c->started_us; /* it may have renewed until the restart */
        if (w->last_us == 0) w->last_us = c->now_us;
        w->timeout_us = setting_us(g, "failover-timeout", FAILOVER_TIMEOUT_MS);
        w->quorum = (unsigned)standby_limit_quorum(
            &c->record, record_setting_number(g, "quorum", c->record.sentinel_count / 2 + 1));
        w->member_count = g->member_count;
        w->members = mem_realloc(w->members, g->member_count * sizeof(struct watched_member *));
        for (unsigned m = 0; m < g->member_count; m++)
            w->members[m] = track_member(c, &g->members[m], i, m);
        update_down_after(c, w);
        if (previous_group && previous_group->epoch != g->epoch) next_epoch(c, w, previous_group);
    }
    for (unsigned i = 0; i < old_count; i++)
        forget_group(&old[i]);
    mem_free(old);
    map_deinit(&names);
    if (!sentinels) memset(c->sentinels_heard_us, 0, sizeof(c->sentinels_heard_us));
    /* Drop members that are no longer in any group. */
    size_t cursor = 0;
    struct slice id;
    void *value;
    while (map_next(&c->members, &cursor, &id, &value)) {
        struct watched_member *m = value;
        if (m->group < c->group_count && m->index < c->groups[m->group].member_count &&
            c->groups[m->group].members[m->index] == m)
            continue;
        map_remove(&c->members, id);
        mem_free(m);
    }
    for (unsigned i = 0; i < c->group_count; i++) {
        struct watched_group *w = &c->groups[i];
        if (map)
            w->required_version = c->record.version; /* a group without slots needs the map to redirect */
        if (w->failover) failover_record(w->failover, &c->record, c->now_us);
        if (w->required_version == c->record.version)
            for (unsigned m = 0; m < w->member_count; m++) {
                w->members[m]->pushed_us = 0;
                push_record(c, w, w->members[m]);
            }
        coordinator_run(c, w);
    }
}

unsigned watch_rank(const struct controller *c, unsigned *live) {
    int own = controller_own_index(c);
    unsigned before = 0;
    *live = 1;
    for (int i = 0; i < (int)c->record.sentinel_count; i++) {
        if (i == own || !c->sentinels_heard_us[i] ||
            c->now_us - c->sentinels_heard_us[i] >= 2 * VOTE_REPEAT_US)
            continue;
        before += i < own;
        ++*live;
    }
    return before;
}

int64_t watch_stagger_us(const struct controller *c) {
    unsigned live;
    return (int64_t)watch_rank(c, &live) * (STAGGER_US + sites_active_round_trip_us(&c->record) / 2);
}

bool controller_is_first(const struct controller *c) {
    return controller_own_index(c) >= 0 && watch_stagger_us(c) == 0;
}

/* --- failure detection --- */

/* The primary is objectively down if this sentinel and a quorum see it down in the record's epoch. */
static void update_odown(struct controller *c, struct watched_group *w) {
    const struct record_group *g = watch_record_group(c, w);
    unsigned votes = 0;
    for (unsigned i = 0; i < c->record.sentinel_count; i++)
        votes += w->votes[i] == g->epoch;
    bool down = watch_primary(c, w)->down && votes >= w->quorum;
    if (down == (w->down_since_us != 0)) return;
    struct buf more = {0};
    if (down) buf_printf(&more, "#quorum %u/%u", votes, w->quorum);
    w->down_since_us = down ? c->now_us : 0;
    c->ops->event(c->owner, down ? "+odown" : "-odown", g, record_primary(g), buf_cstr(&more));
    buf_deinit(&more);
    coordinator_run(c, w);
}

void watch_vote(struct controller *c, struct watched_group *w, const char *from, uint64_t epoch) {
    const struct record_sentinel *s = record_sentinel(&c->record, slice_of(from));
    if (s == NULL) return;
    w->votes[s - c->record.sentinels] = epoch ? epoch : UINT64_MAX;
    update_odown(c, w);
}

/* The configured limit on a member's silence, with the allowance for its distance. */
static int64_t silence_limit_us(const struct controller *c, const struct watched_group *w,
                                const struct watched_member *m) {
    return (m->observed.guarded ? BEAT_US : 0) + w->down_after_us + round_trips_allowance_us(c, m);
}

/* A promotion shows that the primary has just answered another sentinel. So unless the promoted run has
 * ended, an earlier failure counts only if it is seen again, or lasts for another silence_limit_us. */
static bool is_down_in_epoch(const struct controller *c, const struct watched_group *w,
                             const struct watched_member *p) {
    if (p->has_ended && record_may_lead(watch_record_group(c, w), p->observed.run, false)) return true;
    return p->down && (p->lost_us > w->promoted_us || c->now_us - w->promoted_us > silence_limit_us(c, w, p));
}

/* Broadcasts this sentinel's opinion of the primary when it changes. A "down" is repeated, since messages
 * may be lost. */
static void vote(struct controller *c, struct watched_group *w) {
    int own = controller_own_index(c);
    const struct watched_member *p = watch_primary(c, w);
    bool is_down = is_down_in_epoch(c, w, p) && !p->is_connecting;
    uint64_t epoch = is_down ? watch_record_group(c, w)->epoch : UINT64_MAX;
    if (own < 0 || (w->votes[own] == epoch && (!is_down || c->now_us < w->voted_us + VOTE_REPEAT_US))) return;
    struct buf line = {0};
    w->votes[own] = epoch;
    w->voted_us = c->now_us;
    buf_printf(&line, "down %s %llu", w->name, is_down ? (unsigned long long)epoch : 0);
    controller_broadcast_line(c, buf_cstr(&line));
    buf_deinit(&line);
    update_odown(c, w);
}

static void tell_failover_down(struct controller *c, struct watched_group *w,
                               const struct watched_member *m) {
    struct observed_state silent = m->observed;
    silent.state = MEMBER_SILENT;
    if (w->failover) failover_member_observed(w->failover, m->id, &silent, c->now_us);
    coordinator_note_due(c, w);
}

static void set_down(struct controller *c, struct watched_member *m, bool down) {
    struct watched_group *w = &c->groups[m->group];
    const struct record_group *g = watch_record_group(c, w);
    if (down) m->lost_us = c->now_us;
    if (m->down == down) return;
    m->down = down;
    controller_disturb(c, c->now_us);
    c->ops->event(c->owner, down ? "+sdown" : "-sdown", g, &g->members[m->index], "");
    if (down) tell_failover_down(c, w, m);
    vote(c, w);
}

/* --- repairs of the record, and commands to members --- */

enum repair_kind {
    REPAIR_NONE,
    REPAIR_RUN,
    REPAIR_COMMIT_PENDING,
    REPAIR_REPLACE,
    REPAIR_READMIT,
    REPAIR_RELEASE,
    REPAIR_PROMISED,
    REPAIR_FIRST_REPLICA,
    REPAIR_PROVE_ZONES,
    REPAIR_STANDBY_MARKS,
    REPAIR_FORGET_LOSS
};

struct repair {
    struct controller *controller;
    enum repair_kind kind;
    char group[RECORD_NAME_MAX + 1], member[RECORD_ID_LEN + 1];
    char id[RECORD_ID_LEN + 1]; /* the run id to record, or the replacement member's id */
    uint64_t epoch, version;
    unsigned promised;
};

static bool apply_repair(void *arg, struct record *r, struct buf *why) {
    const struct repair *x = arg;
    switch (x->kind) {
    case REPAIR_RUN: return record_set_run(r, x->group, x->epoch, x->id, why);
    case REPAIR_COMMIT_PENDING: return record_commit_pending(r, x->group, x->epoch, x->version, why);
    case REPAIR_REPLACE: return record_replace_member(r, x->group, x->member, x->id, why);
    case REPAIR_READMIT: return record_readmit_member(r, x->group, x->member, x->epoch, why);
    case REPAIR_RELEASE: return record_confirm_release(r, x->group, x->epoch, x->version, why);
    case REPAIR_PROMISED: return record_set_promised(r, x->group, x->epoch, x->promised, why);
    case REPAIR_FIRST_REPLICA: return record_confirm_first_replica(r, x->group, x->epoch, x->version, why);
    case REPAIR_PROVE_ZONES: return record_prove_zones(r, x->group, x->epoch, x->version, why);
    case REPAIR_STANDBY_MARKS: return record_settle_marks(r, x->group, x->epoch, x->version, why);
    case REPAIR_FORGET_LOSS: return record_set(r, x->group, RECORD_POSSIBLE_LOSS, NULL, why);
    case REPAIR_NONE: break;
    }
    return false;
}

static void repaired(void *arg, const char *why_not) {
    struct repair *x = arg;
    struct watched_group *w = watch_group(x->controller, x->group);
    if (w) w->repairing = false;
    mem_free(x);
}

static void repair(struct controller *c, struct watched_group *w, const struct watched_member *m,
                   enum repair_kind kind) {
    struct repair *x = mem_zalloc(sizeof(*x));
    *x = (struct repair){.controller = c,
                         .kind = kind,
                         .promised = m->observed.promised,
                         .epoch = watch_record_group(c, w)->epoch,
                         .version = m->observed.version};
    /* Redis takes no record, so there is no confirmation to wait for: only proxies route its slots. */
    if (!m->observed.guarded) x->version = c->record.version;
    memcpy(x->group, w->name, sizeof(x->group));
    memcpy(x->member, m->id, sizeof(x->member));
    if (kind == REPAIR_RUN)
        memcpy(x->id, m->observed.run, sizeof(x->id));
    else
        rng_hex(&c->rng, x->id, RECORD_ID_LEN);
    w->repairing = true;
    change_queue_add(c, apply_repair, repaired, x, PUSH_RETRY_US);
}

/* The change that the record needs in order to reflect this member's report. */
static enum repair_kind needs_repair(const struct controller *c, const struct watched_group *w,
                                     const struct watched_member *m) {
    const struct record_group *g = watch_record_group(c, w);
    const struct observed_state *s = &m->observed;
    if (m != watch_primary(c, w)) {
        bool caught_up = s->state == MEMBER_FOLLOWING && (!s->guarded || s->epoch == g->epoch);
        if (lost_its_disk(c, w, m)) return REPAIR_REPLACE;
        return g->members[m->index].away && caught_up ? REPAIR_READMIT : REPAIR_NONE;
    }
    bool first_replica = record_setting(g, RECORD_FIRST_REPLICA) != NULL;
    if (!s->guarded && first_replica) return REPAIR_FIRST_REPLICA;
    if (!s->guarded) return g->release_version ? REPAIR_RELEASE : REPAIR_NONE;
    if (s->state != MEMBER_LEADING || s->epoch != g->epoch) return REPAIR_NONE;
    if (g->run[0] == '\0') return REPAIR_RUN;
    if (first_replica && !record_primary_may_be_alone(g, s->version)) return REPAIR_FIRST_REPLICA;
    if (g->release_version && s->version >= g->release_version) return REPAIR_RELEASE;
    if (s->promised != record_setting_number(g, RECORD_PROMISED, 0)) return REPAIR_PROMISED;
    int64_t stable_us = c->now_us - (w->promoted_us ? w->promoted_us : c->started_us);
    if (stable_us > LOSS_NOTE_US && record_setting(g, RECORD_POSSIBLE_LOSS)) return REPAIR_FORGET_LOSS;
    if (record_marks_are_due(&c->record, g, s->epoch, s->version)) return REPAIR_STANDBY_MARKS;
    bool coming = g->coming > 0;
    for (unsigned i = 0; i < g->member_count; i++)
        coming |= g->members[i].leaving;
    bool unproven = record_demands_other_zone(g) && s->obeys_zones && !zones_are_proven(g);
    if (!(coming || unproven) || !rule_may_commit_pending(g, s->epoch, s->version)) return REPAIR_NONE;
    return coming ? REPAIR_COMMIT_PENDING : REPAIR_PROVE_ZONES;
}

bool watch_is_misconfigured(const struct controller *c, const struct watched_group *w,
                            const struct watched_member *m) {
    const struct record_group *g = watch_record_group(c, w);
    const struct record_member *p = record_primary(g);
    const struct observed_state *s = &m->observed;
    if (s->guarded) return false;
    if (&g->members[m->index] == p) return s->is_replica;
    return !s->is_replica || s->primary_port != p->port || strcasecmp(s->primary_host, p->host) != 0;
}

/* At most parallel-syncs replicas switch to a new primary at a time. They go in the record's order, so
 * that all sentinels pick the same ones. None waits longer than failover-timeout. */
static bool may_sync(const struct controller *c, const struct watched_group *w,
                     const struct watched_member *m) {
    int64_t ahead = 0;
    for (unsigned i = 0; i < w->member_count; i++) {
        const struct watched_member *other = w->members[i];
        if (other->down || !other->observed.is_replica || other == watch_primary(c, w)) continue;
        ahead += watch_is_misconfigured(c, w, other) ? i < m->index : other->observed.link_down;
    }
    return ahead < record_setting_number(watch_record_group(c, w), "parallel-syncs", 1) ||
           c->now_us - m->mismatch_us > w->timeout_us;
}

static void fix_replication(struct controller *c, struct watched_group *w, struct watched_member *m) {
    const struct record_group *g = watch_record_group(c, w);
    const struct record_member *p = record_primary(g), *member = &g->members[m->index];
    if (member != p && m->observed.is_replica && !may_sync(c, w, m)) return;
    if (member != p && (!m->observed.is_replica || w->report.awaits == AWAITS_NOTHING))
        c->ops->event(c->owner, m->observed.is_replica ? "+fix-slave-config" : "+convert-to-slave", g, member,
                      "");
    m->pushed_us = c->now_us;
    c->ops->replicaof(c->owner, g, member, member == p ? NULL : p->host, p->port);
}

static void reconcile(struct controller *c, struct watched_group *w, struct watched_member *m) {
    if (!lost_its_disk(c, w, m)) push_record(c, w, m);
    bool misconfigured = watch_is_misconfigured(c, w, m);
    enum repair_kind kind = needs_repair(c, w, m);
    if (!misconfigured && kind == REPAIR_NONE) {
        m->mismatch_us = 0;
        return;
    }
    if (m->mismatch_us == 0) m->mismatch_us = c->now_us;
    if (w->failover || c->now_us < m->mismatch_us + watch_stagger_us(c) || !controller_has_majority(c))
        return;
    if (kind != REPAIR_NONE && !w->repairing) repair(c, w, m, kind);
    /* REPLICAOF disconnects the server's clients, so send it only on a fresh INFO: another sentinel may
     * have sent it already. */
    if (misconfigured && !m->observed.info_is_stale && c->now_us >= m->pushed_us + PUSH_RETRY_US)
        fix_replication(c, w, m);
}

/* --- inputs --- */

/* The reply to a heartbeat. This is the only place where a sentinel renews a lease. */
static struct controller_answer answer(struct controller *c, struct watched_group *w,
                                       const struct watched_member *m) {
    const struct observed_state *s = &m->observed;
    uint64_t epoch = watch_record_group(c, w)->epoch,
             lowest = w->fence_epoch > epoch ? w->fence_epoch : epoch;
    uint64_t configuration = register_lease_configuration(c->reg);
    if (s->state != MEMBER_LEADING)
        return (struct controller_answer){ANSWER_SEEN, s->version < w->required_version, 0};
    if (!rule_renews(lowest, s->epoch)) return (struct controller_answer){ANSWER_FENCED, lowest, 0};
    if (configuration == 0) return (struct controller_answer){.kind = ANSWER_SEEN};
    rule_assert_renewable(s->epoch, w->fence_epoch, epoch);
    int64_t extension_us = round_trips_allowance_us(c, m),
            as_of_us = c->now_us + lease_with_drift_us(extension_us);
    if (as_of_us > w->renewed_us) w->renewed_us = as_of_us;
    return (struct controller_answer){ANSWER_RENEWED, configuration, extension_us};
}

/* Whether a member lags behind the record's epoch although it is not busy, which suggests that it cannot
 * store the record. */
static bool is_behind(const struct record_group *g, const struct observed_state *s) {
    return s->guarded && !s->busy && s->state != MEMBER_FREE && s->state != MEMBER_FENCED &&
           s->epoch < g->epoch;
}

/* Whether a server counts as failed because its disk hangs. A primary whose replies do not wait keeps
 * serving, and a long down-after-milliseconds is obeyed. Neither applies during a failover, which needs the
 * disk. */
static bool disk_hangs(const struct watched_group *w, const struct watched_member *m) {
    int64_t wait_ms = m->observed.disk_wait_ms;
    if (wait_ms < DISK_HANGS_MS) return false;
    bool serves_on = m->observed.state == MEMBER_LEADING && !m->observed.awaits_disk;
    return w->failover || (!serves_on && wait_ms >= w->down_after_us / 1000);
}

/* Disks that stall together, or are all slow, have similar waits, so the primary stays. But its wait for a
 * disk that hangs only grows, until any replica that works has the better disk. */
static bool has_better_disk(const struct watched_group *w, const struct watched_member *m,
                            const struct watched_member *p) {
    return !disk_hangs(w, p) || 2 * m->observed.recent_disk_wait_ms < p->observed.disk_wait_ms;
}

/* A failover needs the sentinels' disks, or it would stop the primary and never end. So a sentinel votes
 * against a primary that waits for its disk only after a write of its own. */
static void test_own_disk(struct controller *c, struct watched_group *w, const struct watched_member *p) {
    if (p->observed.disk_wait_ms < DISK_SUSPECT_MS)
        w->disk_test_seq = 0;
    else if (w->disk_test_seq == 0)
        w->disk_test_seq = ++c->state_seq;
}

/* Whether a primary that still sends heartbeats must be treated as down because it takes no writes. If
 * only its disk is at fault, it keeps serving reads unless enough replicas are able to take over. */
static bool is_unusable(const struct controller *c, const struct watched_group *w,
                        const struct watched_member *p) {
    if (lost_its_disk(c, w, p)) return true;
    bool stays_behind = p->behind_us && c->now_us - p->behind_us >= BEHIND_US;
    bool hangs = disk_hangs(w, p) && c->stored_seq >= w->disk_test_seq;
    if (!p->observed.disk_fails && !hangs && !stays_behind) return false;
    unsigned able = 0;
    for (unsigned i = 0; i < w->member_count; i++) {
        const struct watched_member *m = w->members[i];
        bool follows =
            m->observed.state == MEMBER_FOLLOWING || (p->behind_us && m->observed.state == MEMBER_JOINING);
        able += m != p && !m->down && m->observed.priority && follows && has_better_disk(w, m, p) &&
                !watch_record_group(c, w)->members[i].standby;
    }
    return able && able >= record_fence_quorum(watch_record_group(c, w));
}

/* Learns from the silence that a report ends. Call it before the report replaces the observed state. */
static void note_silence(struct controller *c, struct watched_group *w, struct watched_member *m,
                         const struct observed_state *next) {
    uint64_t epoch = m->silent_epoch;
    int64_t silence_us = c->now_us - m->heard_us, limit_us = silence_limit_us(c, w, m);
    bool is_primary = m == watch_primary(c, w);
    m->silent_epoch = 0;
    if (!m->heard || silence_us <= limit_us || strcmp(m->observed.run, next->run) != 0) return;
    if (epoch && (w->down_since_us || w->fence_epoch > epoch || watch_record_group(c, w)->epoch > epoch))
        stalls_returned(&w->stalls, silence_us, limit_us, !is_primary, c->now_us);
    else if (is_primary && !m->down && stalls_extra_us(&w->stalls, c->now_us))
        stalls_outlasted(&w->stalls, c->now_us);
}

/* Tracks the primary's position of at least a second ago. A replica that fails together with the primary has
 * that. In the first second of an epoch, the position from the primary's previous epoch stays. */
static void sample_position(struct watched_group *w, const struct observed_state *s, int64_t now_us) {
    const int64_t period_us = 1000000;
    if (!s->persists || s->disk_fails) {
        w->last.persisted_epoch = w->last.persisted = 0;
    } else if (s->epoch == w->last.epoch) {
        if (now_us < w->sampled_us + period_us) return;
        w->last.persisted_epoch = s->epoch;
        w->last.persisted = w->sampled_offset;
    }
    w->sampled_offset = s->offset;
    w->sampled_us = now_us;
}

/* Remembers a serving primary's position and linked replicas, for the failover that may follow. A primary
 * that has not begun the record's epoch loses its lease and its replicas, so it does not count as serving. */
static void note_heartbeat(const struct controller *c, struct watched_group *w,
                           const struct watched_member *p) {
    const struct observed_state *s = &p->observed;
    if (s->guarded ? s->state != MEMBER_LEADING || s->epoch < watch_record_group(c, w)->epoch : s->is_replica)
        return;
    sample_position(w, s, c->now_us);
    w->last.epoch = s->epoch;
    w->last.offset = s->offset;
    w->last.promised = s->promised;
    w->last_us = c->now_us;
    for (unsigned i = 0; i < w->member_count; i++) {
        struct watched_member *m = w->members[i];
        /* A hung primary goes on sending heartbeats after a failover has detached its replicas. */
        if (w->fence_epoch > watch_record_group(c, w)->epoch && m->was_linked && !m->down) continue;
        m->was_linked = m != p && !m->down && m->observed.state == MEMBER_FOLLOWING && !m->observed.link_down;
    }
}

struct controller_answer controller_member_observed(struct controller *c, const char *member_id,
                                                    const struct observed_state *observed, int64_t now_us) {
    struct watched_member *m = map_get(&c->members, slice_of(member_id));
    if (m == NULL) return (struct controller_answer){.kind = ANSWER_SEEN};
    controller_enter(c, now_us);
    struct watched_group *w = &c->groups[m->group];
    if (observed->state != MEMBER_FENCED)
        m->fenced_us = 0;
    else if (m->fenced_us == 0 || m->observed.epoch != observed->epoch)
        m->fenced_us = now_us;
    report_observed_state(c, w, m, observed);
    bool is_new_kind = !m->heard || m->observed.guarded != observed->guarded;
    note_silence(c, w, m, observed);
    if (m->observed.version != observed->version) m->outdated_us = 0;
    if (m->observed.state != observed->state) controller_disturb(c, c->now_us);
    m->observed = *observed;
    if (cannot_meet_zone_demand(watch_record_group(c, w), m)) m->observed.priority = 0;
    m->heard_us = now_us;
    m->heard = true;
    m->has_ended = false;
    if (is_new_kind) update_down_after(c, w);
    if (m == watch_primary(c, w)) note_heartbeat(c, w, m);
    if (m != watch_primary(c, w) || !is_behind(watch_record_group(c, w), observed))
        m->behind_us = 0;
    else if (m->behind_us == 0)
        m->behind_us = now_us;
    if (m == watch_primary(c, w)) test_own_disk(c, w, m);
    bool lost = observed->unhealthy || (m == watch_primary(c, w) ? is_unusable(c, w, m) : disk_hangs(w, m));
    set_down(c, m, lost);
    if (lost && lost_its_disk(c, w, m)) tell_failover_down(c, w, m); /* it may have been down already */
    if (w->failover && !lost) failover_member_observed(w->failover, m->id, &m->observed, now_us);
    reconcile(c, w, m);
    struct controller_answer result = answer(c, w, m);
    if (w->failover || m == watch_primary(c, w)) coordinator_run(c, w);
    controller_leave(c);
    return result;
}

void controller_set_priority(struct controller *c, const char *member_id, unsigned priority) {
    struct watched_member *m = map_get(&c->members, slice_of(member_id));
    if (m == NULL) return;
    if (cannot_meet_zone_demand(&c->record.groups[m->group], m)) priority = 0;
    m->observed.priority = priority;
    if (c->groups[m->group].failover)
        failover_member_priority(c->groups[m->group].failover, member_id, priority);
    coordinator_note_due(c, &c->groups[m->group]);
}

void controller_set_connecting(struct controller *c, const char *member_id, bool is_connecting) {
    struct watched_member *m = map_get(&c->members, slice_of(member_id));
    if (m) m->is_connecting = is_connecting;
}

void controller_member_lost(struct controller *c, const char *member_id, int64_t now_us) {
    struct watched_member *m = map_get(&c->members, slice_of(member_id));
    if (m == NULL) return;
    controller_enter(c, now_us);
    m->has_ended = true;
    set_down(c, m, true);
    controller_leave(c);
}

/* --- sweeps, and the rest between them --- */

void controller_disturb(struct controller *c, int64_t now_us) {
    c->disturbed_us = now_us;
}

bool controller_rests(const struct controller *c) {
    return c->swept_at_rest && c->disturbed_us < c->swept_us;
}

/* Whether all members send heartbeats and have their roles. No member may reach its limit of silence during a
 * rest, even if the rest is prolonged by a suspension too short to be noticed. */
static bool group_may_rest(const struct controller *c, const struct watched_group *w) {
    if (w->failover || w->fence_epoch > watch_record_group(c, w)->epoch) return false;
    for (unsigned i = 0; i < w->member_count; i++) {
        const struct watched_member *m = w->members[i];
        enum member_state usual = m == watch_primary(c, w) ? MEMBER_LEADING : MEMBER_FOLLOWING;
        if (m->down || !m->observed.guarded || m->observed.state != usual ||
            c->now_us + CONTROLLER_REST_US + SLEPT_US >= m->heard_us + silence_limit_us(c, w, m))
            return false;
    }
    return true;
}

static bool may_rest(const struct controller *c) {
    const struct record *r = &c->record;
    if (c->group_count == 0 || c->pending_count || c->now_us < c->disturbed_us + CALM_US ||
        move_is_active(&r->move) || move_plan_is_active(&r->plan) || pin_change_is_active(&r->pin_change))
        return false;
    for (unsigned i = 0; i < c->group_count; i++)
        if (!group_may_rest(c, &c->groups[i])) return false;
    return true;
}

static void sweep(struct controller *c, int64_t gap_us) {
    c->swept_us = c->now_us;
    /* If this process was suspended it could not hear heartbeats, so that time does not count as silence. */
    int64_t slept_us = gap_us > (c->swept_at_rest ? CONTROLLER_REST_US : SWEEP_US) + SLEPT_US ? gap_us : 0;
    for (unsigned i = 0; i < c->group_count; i++) {
        struct watched_group *w = &c->groups[i];
        for (unsigned j = 0; j < w->member_count; j++) {
            struct watched_member *m = w->members[j];
            m->heard_us += slept_us;
            bool is_primary = m == watch_primary(c, w);
            int64_t extra_us = is_primary ? stalls_extra_us(&w->stalls, c->now_us) : 0;
            if (m->down || c->now_us - m->heard_us <= silence_limit_us(c, w, m) + extra_us) continue;
            if (is_primary) m->silent_epoch = watch_record_group(c, w)->epoch;
            set_down(c, m, true);
        }
        vote(c, w);
        report_reconfiguration(c, w);
    }
}

void watch_tick(struct controller *c) {
    int64_t gap_us = c->now_us - c->swept_us;
    bool sweeps = gap_us >= SWEEP_US;
    if (sweeps) sweep(c, gap_us);
    c->failover_due_us = INT64_MAX;
    for (unsigned i = 0; i < c->group_count; i++)
        if (sweeps || c->groups[i].failover) coordinator_run(c, &c->groups[i]);
    if (sweeps) c->swept_at_rest = may_rest(c);
}

int64_t controller_wakes_at(const struct controller *c) {
    int64_t at_us = register_wakes_at(c->reg);
    int64_t sweep_us = c->swept_us + (controller_rests(c) ? CONTROLLER_REST_US : SWEEP_US);
    if (c->group_count && sweep_us < at_us) at_us = sweep_us;
    if (c->join_port && c->join_us < at_us) at_us = c->join_us;
    return c->failover_due_us < at_us ? c->failover_due_us : at_us;
}

/* --- queries --- */

static const struct watched_member *member_named(const struct controller *c, const char *id) {
    return map_get(&c->members, slice_of(id));
}

const struct observed_state *controller_observed_state(const struct controller *c, const char *member_id) {
    const struct watched_member *m = member_named(c, member_id);
    return m ? &m->observed : NULL;
}

int64_t controller_last_heard_us(const struct controller *c, const char *member_id) {
    const struct watched_member *m = member_named(c, member_id);
    return m && m->heard ? m->heard_us : 0;
}

bool controller_is_sdown(const struct controller *c, const char *member_id) {
    const struct watched_member *m = member_named(c, member_id);
    return m && m->down;
}

const struct record_group *controller_group(const struct controller *c, const char *name) {
    const struct watched_group *w = watch_group(c, name);
    return w ? watch_record_group(c, w) : NULL;
}

bool controller_is_odown(const struct controller *c, const char *group) {
    const struct watched_group *w = watch_group(c, group);
    return w && w->down_since_us;
}

int64_t controller_extra_down_after_us(const struct controller *c, const char *group) {
    const struct watched_group *w = watch_group(c, group);
    return w ? stalls_extra_us(&w->stalls, c->now_us) : 0;
}

bool controller_in_failover(const struct controller *c, const char *group) {
    const struct watched_group *w = watch_group(c, group);
    return w && w->failover;
}
