/* Translates a failover's progress into Redis Sentinel's events. Nothing is decided here.
 *
 *      every sentinel that runs it   +try-failover ─► +elected-leader ─► +selected-slave
 *      the one whose proposal won    +promoted-slave ─► +slave-reconf-sent, -inprog, -done (per replica)
 *                                    ─► +failover-end
 *
 * All of these events name the old primary as the master, even after the record has the new one. */
#include "sentinel/control/controller_int.h"

#define STUCK_US 2000000 /* a failover that takes longer is missing a required reply */

/* --- until the record has a new primary --- */

static void emit(struct controller *c, const struct record_group *g, const char *name, const char *member) {
    c->ops->event(c->owner, name, g, record_member(g, slice_of(member)), "");
}

void report_begin(struct controller *c, struct watched_group *w) {
    const struct record_group *g = watch_record_group(c, w);
    w->report.stage = FAILOVER_FENCING;
    w->report.awaits = AWAITS_NOTHING;
    w->report.stuck_us = c->now_us + (w->timeout_us < STUCK_US ? w->timeout_us : STUCK_US);
    emit(c, g, "+try-failover", g->primary);
}

static void emit_stage(struct controller *c, const struct record_group *g, enum failover_stage stage,
                       const char *candidate) {
    if (stage == FAILOVER_SELECTING) {
        emit(c, g, "+elected-leader", g->primary);
        emit(c, g, "+failover-state-select-slave", g->primary);
    } else {
        emit(c, g, "+selected-slave", candidate);
        emit(c, g, "+failover-state-send-slaveof-noone", candidate);
        emit(c, g, "+failover-state-wait-promotion", candidate);
    }
}

/* A stuck failover emits an abort event once per failover-timeout but keeps running, because fences cannot
 * be lifted. */
void report_steps(struct controller *c, struct watched_group *w) {
    const struct record_group *g = watch_record_group(c, w);
    const char *candidate = failover_candidate(w->failover);
    enum failover_stage stage = failover_stage(w->failover);
    if (stage == FAILOVER_ENDED || strcmp(candidate, g->primary) == 0) return;
    while (w->report.stage < stage)
        emit_stage(c, g, ++w->report.stage, candidate);
    if (c->now_us < w->report.stuck_us) return;
    w->report.stuck_us = c->now_us + w->timeout_us;
    emit(c, g, stage == FAILOVER_SELECTING ? "-failover-abort-no-good-slave" : "-failover-abort-not-elected",
         g->primary);
}

/* --- until all replicas follow the new primary --- */

void report_promotion(struct controller *c, struct watched_group *w, const char *former) {
    struct report *r = &w->report;
    memcpy(r->promoter, register_proposer(c->reg), sizeof(r->promoter));
    r->awaits = strcmp(r->promoter, controller_id(c)) == 0 ? AWAITS_PRIMARY : AWAITS_NOTHING;
    memcpy(r->former, former, sizeof(r->former));
    for (unsigned i = 0; i < w->member_count; i++)
        w->members[i]->reconf = RECONF_DUE;
}

static bool acts_as_primary(const struct record_group *g, const struct observed_state *s) {
    return s->guarded ? s->state == MEMBER_LEADING && s->epoch == g->epoch : !s->is_replica;
}

static enum reconf reconf_of(const struct controller *c, const struct watched_group *w,
                             const struct watched_member *m) {
    const struct observed_state *s = &m->observed;
    bool switched =
        s->guarded ? s->epoch == watch_record_group(c, w)->epoch : !watch_is_misconfigured(c, w, m);
    if (!switched) return m->pushed_us >= w->promoted_us ? RECONF_SENT : RECONF_DUE;
    return s->state == MEMBER_FOLLOWING && !s->link_down ? RECONF_DONE : RECONF_IN_PROGRESS;
}

/* Returns true once every live replica follows the new primary. */
static bool emit_replica_progress(struct controller *c, struct watched_group *w,
                                  const struct record_group *as_before) {
    static const char *const names[] = {[RECONF_SENT] = "+slave-reconf-sent",
                                        [RECONF_IN_PROGRESS] = "+slave-reconf-inprog",
                                        [RECONF_DONE] = "+slave-reconf-done"};
    bool all = true;
    for (unsigned i = 0; i < w->member_count; i++) {
        struct watched_member *m = w->members[i];
        if (m->down || m == watch_primary(c, w) || strcmp(m->id, w->report.former) == 0) continue;
        while (m->reconf < reconf_of(c, w, m))
            emit(c, as_before, names[++m->reconf], m->id);
        all &= m->reconf == RECONF_DONE;
    }
    return all;
}

void report_reconfiguration(struct controller *c, struct watched_group *w) {
    struct report *r = &w->report;
    if (r->awaits == AWAITS_NOTHING) return;
    const struct record_group *g = watch_record_group(c, w);
    struct record_group as_before = *g;
    if (record_member(g, slice_of(r->former))) memcpy(as_before.primary, r->former, sizeof(r->former));
    if (r->awaits == AWAITS_PRIMARY && acts_as_primary(g, &watch_primary(c, w)->observed)) {
        r->awaits = AWAITS_REPLICAS;
        if (strcmp(g->primary, r->former) != 0) emit(c, &as_before, "+promoted-slave", g->primary);
        emit(c, &as_before, "+failover-state-reconf-slaves", as_before.primary);
    }
    bool done = r->awaits == AWAITS_REPLICAS && emit_replica_progress(c, w, &as_before);
    if (!done && c->now_us - w->promoted_us < w->timeout_us) return;
    if (r->awaits == AWAITS_PRIMARY) {
        emit(c, &as_before, "-failover-abort-slave-timeout", as_before.primary);
    } else {
        if (!done) emit(c, &as_before, "+failover-end-for-timeout", as_before.primary);
        emit(c, &as_before, "+failover-end", as_before.primary);
    }
    r->awaits = AWAITS_NOTHING;
}

/* --- at any time --- */

void report_observed_state(struct controller *c, struct watched_group *w, const struct watched_member *m,
                           const struct observed_state *next) {
    const struct record_group *g = watch_record_group(c, w);
    if (!m->heard) return;
    if (strcmp(m->observed.run, next->run) != 0) emit(c, g, "+reboot", m->id);
    if (m->observed.is_replica == next->is_replica) return;
    bool as_recorded = next->is_replica != (m == watch_primary(c, w));
    c->ops->event(c->owner, as_recorded ? "+role-change" : "-role-change", g, &g->members[m->index],
                  next->is_replica ? "new reported role is slave" : "new reported role is master");
}

const char *controller_promoter(const struct controller *c, const char *group) {
    const struct watched_group *w = watch_group(c, group);
    return w ? w->report.promoter : "";
}
