/* The steps of a failover. Each input changes what is known of a sentinel or a member; then `advance` looks
 * whether the phase is over. Who did not answer is asked again, so no message is precious. */
#include "common/base/mem.h"
#include "sentinel/failover/failover_int.h"
#include "sentinel/failover/rules.h"
#include <string.h>

#define AGAIN_US    100000  /* so often who did not answer is asked again */
#define PATIENCE_US 200000  /* for so long more is waited for than is needed */
#define LONE_US     5000000 /* the same, before an old primary goes on that may lack what others have */
#define FOLLOW_US   2000000 /* for a replica to get what it lacks of a primary that stopped */

/* --- what is known --- */

static struct failover_member *member_of(struct failover *f, const char *id) {
    for (unsigned i = 0; i < f->member_count; i++)
        if (strcmp(f->members[i].id, id) == 0) return &f->members[i];
    return NULL;
}

static bool is_primary(const struct failover *f, const struct failover_member *m) {
    return m == &f->members[f->primary];
}

/* A primary that refused its own epoch answers nobody any more, whatever lease it had. */
static bool has_stopped(const struct failover *f) {
    return f->members[f->primary].refused;
}

static void see(struct failover_member *m, const struct observed_state *s) {
    if (m->told && s->state != MEMBER_SILENT && strcmp(m->data.run, s->run) != 0)
        m->told = false; /* it may have less */
    if (!m->told && s->state != MEMBER_SILENT && strcmp(m->run, s->run) != 0)
        m->refused = false; /* without its disk it tells nothing before it has refused again */
    memcpy(m->run, s->run, sizeof(m->run));
    m->state = s->state;
    m->guarded = s->guarded;
    m->epoch = s->epoch;
    m->offset = s->offset;
    m->priority = s->priority;
}

/* As far as it was heard at all: it renews nobody, waits for no renewal, and cannot be asked. */
static bool is_real_redis(const struct failover_member *m) {
    return m->run[0] && !m->guarded;
}

/* What a member has. A real Redis cannot be asked: it has what it said last. */
static bool told(const struct failover_member *m, struct member_position *data) {
    if (m->state == MEMBER_SILENT) return false; /* it may come back with less, and cannot lead */
    if (!is_real_redis(m)) {
        *data = m->data;
        return m->told;
    }
    *data = (struct member_position){.epoch = m->epoch, .offset = m->offset};
    data->completeness = m->state == MEMBER_FOLLOWING ? DATA_COMPLETE : DATA_NONE;
    return m->state == MEMBER_FOLLOWING;
}

/* --- the lease --- */

/* The last moment at which a majority of sentinels can have renewed the old primary: so many may have done so
 * later as are no majority together with those who did not refuse. */
static int64_t renewed_by_sentinels_us(const struct failover *f) {
    int64_t times_us[RECORD_SENTINELS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < f->sentinel_count; i++) {
        if (!f->sentinels[i].refused) continue;
        unsigned at = count++; /* latest first */
        for (; at > 0 && times_us[at - 1] < f->sentinels[i].renewed_us; at--)
            times_us[at] = times_us[at - 1];
        times_us[at] = f->sentinels[i].renewed_us;
    }
    unsigned others = f->sentinel_count - count, majority = f->sentinel_count / 2 + 1;
    must(count > 0);
    return times_us[others < majority ? majority - 1 - others : 0];
}

/* All replicas that it knows of renew it, too: the first of them that stopped ended that. One that was added
 * just now may not be among them, so then all have to stop, or time has to show that nobody answers any more.
 */
static int64_t renewed_by_replicas_us(const struct failover *f) {
    int64_t first_us = INT64_MAX;
    bool all = true;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        if (is_primary(f, m)) continue;
        if (is_real_redis(m)) return 0;
        all &= m->refused;
        if (m->refused && m->renewed_us < first_us) first_us = m->renewed_us;
    }
    if (all || !f->unsure || first_us == INT64_MAX) return first_us;
    return f->phase_us + LONE_US - LEASE_US - LEASE_DRIFT_US;
}

/* INT64_MAX: not known yet. */
static int64_t lease_ends_us(const struct failover *f) {
    if (has_stopped(f)) return f->began_us;
    if (is_real_redis(&f->members[f->primary])) return f->began_us;
    int64_t last_us = renewed_by_sentinels_us(f), replicas_us = renewed_by_replicas_us(f);
    if (replicas_us == INT64_MAX) return INT64_MAX;
    if (replicas_us > last_us) last_us = replicas_us;
    last_us = rule_last_renewal(last_us, f->in_force_since_us);
    return last_us + LEASE_US + LEASE_DRIFT_US;
}

/* --- who succeeds --- */

/* Whether `a` is the better one. A priority of 0 is obeyed where nothing was promised. A real Redis writes on
 * while it hands over, so offsets mostly tell who was asked last: there the priority comes first. */
static bool is_better(const struct failover *f, const struct failover_member *a,
                      const struct member_position *a_data, const struct failover_member *b,
                      const struct member_position *b_data) {
    bool a_never = a->priority == 0 && f->refusals == 0, b_never = b->priority == 0 && f->refusals == 0;
    if (a_never != b_never) return b_never;
    int order = rule_compare(a_data, b_data);
    bool writes_on = f->kind == FAILOVER_PLANNED && is_real_redis(&f->members[f->primary]);
    bool by_priority = writes_on && f->refusals == 0 && a->priority != b->priority;
    if (order && !by_priority) return order > 0;
    if (a->priority != b->priority) return b->priority == 0 || (a->priority && a->priority < b->priority);
    return strcmp(a->id, b->id) < 0;
}

static const struct failover_member *best(const struct failover *f, struct member_position *best_data) {
    const struct failover_member *chosen = NULL;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        struct member_position data;
        if (!told(m, &data) || data.completeness == DATA_NONE) continue;
        if (data.epoch > f->promotion.epoch) continue; /* of a group that it was in before */
        if (f->refusals && f->kind != FAILOVER_FORCED && data.completeness != DATA_COMPLETE) continue;
        if (m->priority == 0 && f->refusals == 0 && !is_primary(f, m)) continue;
        if (chosen && !is_better(f, m, &data, chosen, best_data)) continue;
        chosen = m;
        *best_data = data;
    }
    return chosen;
}

/* Whether what was told is enough to choose; all that could still come is not waited for here. */
static bool is_enough(const struct failover *f) {
    if (f->refusals == 0 || f->kind == FAILOVER_FORCED) return true;
    unsigned count = 0;
    struct member_position data;
    if (told(&f->members[f->primary], &data) && data.completeness == DATA_COMPLETE) return true;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        count += !is_primary(f, m) && !m->away && told(m, &data) && data.completeness == DATA_COMPLETE;
    }
    return rule_enough_reported(count, f->refusals);
}

/* It lost its data, or never got this group's. A stream tells no epoch where it is a real Redis's, or from
 * before the sentinels came: then it may also be that nothing was ever written. */
static bool has_nothing(const struct failover *f, const struct member_position *data) {
    const struct failover_member *p = &f->members[f->primary];
    if (data->completeness == DATA_COMPLETE || data->epoch || is_real_redis(p)) return false;
    bool died_unwritten = p->state == MEMBER_SILENT && p->run[0] && p->offset == 0;
    return f->promotion.epoch > 1 || (data->offset == 0 && !died_unwritten);
}

/* Until when others are waited for, who may have more than `chosen`. They will lose that to it. */
static int64_t patience_us(const struct failover *f, const struct failover_member *chosen,
                           const struct member_position *data) {
    bool missing = false, forced = f->kind == FAILOVER_FORCED, empty = !forced && has_nothing(f, data);
    struct member_position ignored;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        bool may_tell =
            !is_primary(f, m) || m->state == MEMBER_FENCED || (empty && m->state == MEMBER_SILENT);
        if (may_tell && !told(m, &ignored)) missing = true;
    }
    if (!missing) return f->phase_us;
    if (empty) return INT64_MAX;
    if (!is_primary(f, chosen) || data->completeness == DATA_COMPLETE || forced)
        return f->phase_us + PATIENCE_US;
    /* It came back without what its epoch brought: replicas must not lose theirs to it. */
    return data->epoch < f->promotion.epoch ? INT64_MAX : f->phase_us + LONE_US;
}

/* --- phases --- */

static void enter(struct failover *f, enum failover_phase phase, int64_t now_us) {
    f->phase = phase;
    f->phase_us = f->again_us = now_us;
}

/* `run`: the one that has what the choice rests on. */
static void propose(struct failover *f, const struct failover_member *m, const char *run, int64_t now_us) {
    memcpy(f->promotion.primary, m->id, sizeof(f->promotion.primary));
    memcpy(f->promotion.run, run, sizeof(f->promotion.run));
    enter(f, PHASE_PROPOSE, now_us);
}

static void end(struct failover *f, const char *why) {
    f->phase = PHASE_END;
    f->tell_end = true;
    f->why = why;
}

bool failover_confirm(struct failover *f, int64_t now_us) {
    const struct failover_member *p = &f->members[f->primary];
    struct observed_state observed = {.state = p->state, .epoch = p->epoch};
    bool unbroken =
        is_real_redis(p) ? p->state == MEMBER_FREE : rule_may_confirm(&observed, f->promotion.epoch);
    if (f->phase >= PHASE_PROPOSE || !unbroken) return false;
    propose(f, p, p->run, now_us);
    return true;
}

static unsigned refused_by(const struct failover *f) {
    unsigned count = 0;
    for (unsigned i = 0; i < f->sentinel_count; i++)
        count += f->sentinels[i].refused;
    return count;
}

/* A primary that stopped itself waits for ever, should this sentinel die over it: so others know first. */
static int64_t tell(struct failover *f, int64_t now_us) {
    if (rule_majority_fenced(refused_by(f), f->sentinel_count))
        enter(f, PHASE_STOP, now_us);
    else if (now_us >= f->began_us + FOLLOW_US)
        failover_confirm(f, now_us);
    return f->began_us + FOLLOW_US;
}

static int64_t stop(struct failover *f, int64_t now_us) {
    struct failover_member *p = &f->members[f->primary];
    if (p->state != MEMBER_LEADING ||
        (p->told && !rule_knows_stream_end(&p->data, f->led_by))) { /* it died over it */
        f->kind = FAILOVER_UNPLANNED;
        enter(f, PHASE_REFUSE, now_us);
    } else if (p->told) {
        enter(f, PHASE_FOLLOW, now_us);
    } else if (now_us >= f->began_us + FOLLOW_US) {
        failover_confirm(f, now_us);
    }
    return f->began_us + FOLLOW_US;
}

/* Whether a hand-over is meant for this replica: the one that was named, or one of the best priority. */
static bool is_heir(const struct failover *f, const struct failover_member *m) {
    if (f->target[0]) return strcmp(f->target, m->id) == 0;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *other = &f->members[i];
        bool can = !is_primary(f, other) && other->guarded && other->state == MEMBER_FOLLOWING;
        if (can && other->priority && other->priority < m->priority && !f->any_heir) return false;
    }
    return m->priority > 0;
}

static int64_t follow(struct failover *f, int64_t now_us) {
    const struct failover_member *p = &f->members[f->primary], *chosen = NULL;
    if (p->state != MEMBER_LEADING) {
        f->kind = FAILOVER_UNPLANNED;
        enter(f, PHASE_REFUSE, now_us);
        return now_us;
    }
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        if (m == p || !m->told || m->data.completeness != DATA_COMPLETE ||
            rule_compare(&m->data, &p->data) < 0)
            continue;
        if (chosen == NULL || is_better(f, m, &m->data, chosen, &chosen->data)) chosen = m;
    }
    f->any_heir = now_us >= f->phase_us + FOLLOW_US / 2;
    if (chosen)
        propose(f, chosen, chosen->data.run, now_us);
    else if (now_us >= f->phase_us + FOLLOW_US)
        failover_confirm(f, now_us);
    return f->phase_us + FOLLOW_US;
}

static int64_t refuse(struct failover *f, int64_t now_us) {
    unsigned refused = refused_by(f), members = 0;
    for (unsigned i = 0; i < f->member_count; i++)
        members +=
            f->members[i].refused || (!f->members[i].guarded && f->members[i].state == MEMBER_FOLLOWING);
    if (members == 0 || (!has_stopped(f) && !rule_majority_fenced(refused, f->sentinel_count)))
        return INT64_MAX;
    int64_t ends_us = lease_ends_us(f);
    if (rule_lease_is_over(ends_us, now_us)) enter(f, PHASE_DETACH, now_us);
    return ends_us;
}

static int64_t detach(struct failover *f, int64_t now_us) {
    struct member_position data;
    const struct failover_member *chosen = best(f, &data);
    if (chosen == NULL || !is_enough(f)) {
        f->phase_us = now_us; /* after an outage all come back together: patience begins with the first */
        return INT64_MAX;
    }
    int64_t until_us = patience_us(f, chosen, &data);
    if (now_us >= until_us) propose(f, chosen, data.run, now_us);
    return until_us;
}

static int64_t advance_phase(struct failover *f, int64_t now_us) {
    switch (f->phase) {
    case PHASE_TELL: return tell(f, now_us);
    case PHASE_STOP: return stop(f, now_us);
    case PHASE_FOLLOW: return follow(f, now_us);
    case PHASE_REFUSE: return refuse(f, now_us);
    case PHASE_DETACH: return detach(f, now_us);
    case PHASE_PROPOSE:
    case PHASE_END: break;
    }
    return INT64_MAX;
}

/* Who has something to do in this phase, and did not do it yet. */
static bool is_awaited(const struct failover *f, const struct failover_member *m) {
    const struct failover_member *p = &f->members[f->primary];
    if (!m->guarded || m->told) return false;
    switch (f->phase) {
    case PHASE_TELL: return false;
    case PHASE_STOP: return m == p;
    case PHASE_FOLLOW: /* only who has all: the others need their link */
        return m != p && m->state == MEMBER_FOLLOWING && m->epoch == p->data.epoch &&
               m->offset >= p->data.offset && is_heir(f, m);
    case PHASE_REFUSE: return !m->refused && (m != p || m->state == MEMBER_FENCED);
    case PHASE_DETACH: return m != p || m->state == MEMBER_FENCED;
    case PHASE_PROPOSE:
    case PHASE_END: break;
    }
    return false;
}

static void ask(struct failover *f) {
    for (unsigned i = 0; i < f->sentinel_count; i++)
        f->sentinels[i].ask = f->phase <= PHASE_REFUSE && !f->sentinels[i].refused;
    for (unsigned i = 0; i < f->member_count; i++)
        f->members[i].ask = is_awaited(f, &f->members[i]);
    f->propose = f->phase == PHASE_PROPOSE;
}

static void advance(struct failover *f, int64_t now_us) {
    enum failover_phase before;
    do {
        before = f->phase;
        f->due_us = advance_phase(f, now_us);
    } while (f->phase != before);
    if (now_us >= f->again_us) {
        f->again_us = now_us + (f->phase == PHASE_PROPOSE ? 10 * AGAIN_US : AGAIN_US);
        ask(f);
    }
    if (f->again_us < f->due_us) f->due_us = f->again_us;
    if (f->phase == PHASE_END) f->due_us = INT64_MAX;
}

/* --- in and out --- */

struct failover *failover_create(enum failover_kind kind, const struct record *r,
                                 const struct record_group *g, const struct observed_state *observed,
                                 const char *target, int64_t in_force_since_us, int64_t now_us) {
    struct failover *f = mem_zalloc(sizeof(*f) + g->member_count * sizeof(f->members[0]));
    f->kind = kind;
    f->promotion = (struct record_promotion){
        .epoch = g->epoch, .changed = g->changed, .configuration = r->configuration};
    memcpy(f->promotion.group, g->name, sizeof(g->name));
    if (target) memcpy(f->target, target, strlen(target) + 1);
    f->refusals = record_fence_quorum(g);
    f->in_force_since_us = in_force_since_us;
    f->began_us = now_us;
    for (; f->sentinel_count < r->sentinel_count; f->sentinel_count++)
        memcpy(f->sentinels[f->sentinel_count].id, r->sentinels[f->sentinel_count].id,
               sizeof(f->sentinels[0].id));
    for (; f->member_count < g->member_count; f->member_count++) {
        struct failover_member *m = &f->members[f->member_count];
        memcpy(m->id, g->members[f->member_count].id, sizeof(m->id));
        m->away = g->members[f->member_count].away;
        see(m, &observed[f->member_count]);
        if (strcmp(m->id, g->primary) != 0) continue;
        f->primary = f->member_count;
        f->unsure = m->guarded && observed[f->member_count].version < g->changed;
        memcpy(f->led_by, m->run, sizeof(f->led_by));
    }
    bool planned = kind == FAILOVER_PLANNED && f->members[f->primary].guarded;
    enter(f, planned ? PHASE_TELL : PHASE_REFUSE, now_us);
    advance(f, now_us);
    return f;
}

void failover_destroy(struct failover **f) {
    mem_free(*f);
    *f = NULL;
}

void failover_sentinel_fenced(struct failover *f, const char *id, uint64_t epoch, int64_t age_us,
                              int64_t now_us) {
    for (unsigned i = 0; i < f->sentinel_count; i++) {
        struct failover_sentinel *s = &f->sentinels[i];
        if (strcmp(s->id, id) != 0 || epoch <= f->promotion.epoch || s->refused) continue;
        s->refused = true;
        s->ask = false;
        s->renewed_us = now_us - age_us;
        advance(f, now_us);
    }
}

void failover_member_fenced(struct failover *f, const char *id, uint64_t epoch, int64_t age_us,
                            int64_t now_us) {
    struct failover_member *m = member_of(f, id);
    if (m == NULL || epoch <= f->promotion.epoch || m->refused) return;
    m->refused = true;
    m->renewed_us = now_us - age_us;
    m->ask = f->phase != PHASE_REFUSE && is_awaited(f, m);
    advance(f, now_us);
}

void failover_member_detached(struct failover *f, const char *id, const struct member_position *data,
                              int64_t now_us) {
    struct failover_member *m = member_of(f, id);
    if (m == NULL || !m->refused || m->told) return;
    m->told = true;
    m->ask = false;
    m->data = *data;
    advance(f, now_us);
}

void failover_member_observed(struct failover *f, const char *id, const struct observed_state *observed,
                              int64_t now_us) {
    struct failover_member *m = member_of(f, id);
    if (m == NULL) return;
    bool awaited = is_awaited(f, m);
    see(m, observed);
    if (is_awaited(f, m) && !awaited) m->ask = true;
    advance(f, now_us);
}

void failover_record(struct failover *f, const struct record *r, int64_t now_us) {
    const struct record_group *g = record_group(r, slice_of(f->promotion.group));
    if (f->phase == PHASE_END) return;
    if (g == NULL)
        end(f, "the group was removed");
    else if (g->epoch > f->promotion.epoch)
        end(f, NULL);
    else if (g->changed != f->promotion.changed || r->configuration != f->promotion.configuration)
        end(f, "the group or the sentinels changed");
    advance(f, now_us);
}

void failover_tick(struct failover *f, int64_t now_us) {
    advance(f, now_us);
}

int64_t failover_wakes_at(const struct failover *f) {
    return f->due_us;
}

bool failover_next(struct failover *f, struct failover_out *out) {
    *out = (struct failover_out){.epoch = f->promotion.epoch + 1, .why = f->why};
    for (unsigned i = 0; i < f->sentinel_count; i++) {
        if (!f->sentinels[i].ask) continue;
        f->sentinels[i].ask = false;
        out->kind = FAILOVER_OUT_FENCE_SENTINEL;
        memcpy(out->to, f->sentinels[i].id, sizeof(out->to));
        return true;
    }
    for (unsigned i = 0; i < f->member_count; i++) {
        if (!f->members[i].ask) continue;
        f->members[i].ask = false;
        out->kind = f->members[i].refused ? FAILOVER_OUT_DETACH : FAILOVER_OUT_FENCE_MEMBER;
        memcpy(out->to, f->members[i].id, sizeof(out->to));
        return true;
    }
    if (f->propose) {
        f->propose = false;
        out->kind = FAILOVER_OUT_PROPOSE;
        out->promotion = f->promotion;
        return true;
    }
    if (!f->tell_end) return false;
    f->tell_end = false;
    out->kind = FAILOVER_OUT_END;
    return true;
}

enum failover_stage failover_stage(const struct failover *f) {
    if (f->phase >= PHASE_PROPOSE) return f->phase == PHASE_END ? FAILOVER_ENDED : FAILOVER_PROPOSING;
    return refused_by(f) > f->sentinel_count / 2 ? FAILOVER_SELECTING : FAILOVER_FENCING;
}

const char *failover_candidate(const struct failover *f) {
    return f->promotion.primary;
}
