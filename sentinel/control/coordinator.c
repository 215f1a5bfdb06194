/* When a failover begins here, and what becomes of its steps.
 *
 * A group needs one when the quorum finds its primary down, when that came back without its epoch, or when
 * one was left half done: who refused a primary renews it no more, so somebody has to bring it to an end. All
 * sentinels see that at about the same time; the first in the record's order begins, the next one if nothing
 * happens. */
#include "common/base/mem.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define REST_US   10000 /* doubled with each one more */
#define STREAK_US 10000000
#define OTHERS_US 1000000 /* who asked for a refusal is given so long */

void conduct_end(struct watched_group *w) {
    if (w->failover) failover_destroy(&w->failover);
    w->ordered = false;
}

/* Failovers that leave the same primary in its place become rarer. The first ones follow each other at once.
 */
static void rest(const struct controller *c, struct watched_group *w) {
    bool soon = w->rests_us && c->now_us < w->rests_us + STREAK_US;
    w->streak = soon ? w->streak + 1 : 0;
    unsigned times = w->streak > 8 ? 8 : w->streak;
    w->rests_us = c->now_us + (times < 3 ? 0 : REST_US << times);
}

void conduct_next_epoch(struct watched_group *w, const struct record_group *before,
                        const struct record_group *now) {
    w->down_since_us = w->others_us = 0;
    if (strcmp(before->primary, now->primary) != 0) w->rests_us = 0;
}

/* --- beginning --- */

static void begin(struct controller *c, struct watched_group *w, enum failover_kind kind,
                  const char *target) {
    const struct record_group *g = watch_record_group(c, w);
    struct observed_state *observed = mem_alloc(w->member_count * sizeof(*observed));
    for (unsigned i = 0; i < w->member_count; i++) {
        observed[i] = w->members[i]->observed;
        if (w->members[i]->down) observed[i].state = MEMBER_SILENT;
    }
    report_begin(c, w);
    w->failover = failover_create(kind, &c->record, g, observed, target,
                                  register_configuration_since(c->part), c->now_us);
    mem_free(observed);
}

/* Since when there is a reason to begin; 0: there is none. */
static int64_t reason_us(const struct controller *c, const struct watched_group *w) {
    const struct watched_member *p = watch_primary(c, w);
    if (w->down_since_us) return w->down_since_us;
    if (w->refused > watch_record_group(c, w)->epoch) return w->refused_us + OTHERS_US;
    return p->heard && !p->down && p->observed.guarded && p->observed.state == MEMBER_FENCED ? p->fenced_us
                                                                                             : 0;
}

/* --- proposing --- */

static bool promote(void *arg, struct record *r, struct buf *why) {
    return record_promote(r, arg, why);
}

static void proposed(void *arg, const char *why_not) { /* the record tells how it went */
    mem_free(arg);
}

/* --- steps --- */

static void step(struct controller *c, struct watched_group *w, const struct failover_out *out) {
    const struct record_group *g = watch_record_group(c, w);
    const struct record_member *m = record_member(g, slice_of(out->to));
    switch (out->kind) {
    case FAILOVER_OUT_FENCE_SENTINEL:
        controller_send_line(c, out->to, 0, "refuse %s %llu", g->name, (unsigned long long)out->epoch);
        break;
    case FAILOVER_OUT_FENCE_MEMBER:
        if (m) c->ops->fence(c->owner, g, m, out->epoch);
        break;
    case FAILOVER_OUT_DETACH:
        if (m) c->ops->detach(c->owner, g, m, out->epoch);
        break;
    case FAILOVER_OUT_PROPOSE: {
        struct record_promotion *p = mem_alloc(sizeof(*p));
        *p = out->promotion;
        ledger_add(c, promote, proposed, p, OTHERS_US);
        break;
    }
    case FAILOVER_OUT_END:
        if (out->why) c->ops->event(c->owner, "-failover-abort", g, record_primary(g), out->why);
        conduct_end(w);
        rest(c, w);
        break;
    }
}

void conduct(struct controller *c, struct watched_group *w) {
    struct failover_out out;
    if (w->failover == NULL) {
        int64_t since_us = reason_us(c, w);
        if (since_us == 0 || c->now_us < since_us + watch_turn_us(c) || c->now_us < w->others_us ||
            c->now_us < w->rests_us || !register_is_member(c->part))
            return;
        begin(c, w, FAILOVER_UNPLANNED, NULL);
    }
    if (c->now_us >= failover_wakes_at(w->failover)) failover_tick(w->failover, c->now_us);
    if (w->down_since_us == 0 && !w->ordered) failover_confirm(w->failover, c->now_us);
    report_steps(c, w);
    while (w->failover && failover_next(w->failover, &out))
        step(c, w, &out);
}

/* --- refusing --- */

void conduct_refuse(struct controller *c, struct watched_group *w, const char *from, uint64_t epoch) {
    if (epoch > w->refused) {
        w->refused = epoch;
        w->refused_us = c->now_us;
        c->changed++;
        char vote[RECORD_ID_LEN + 24];
        snprintf(vote, sizeof(vote), "%s %llu", from, (unsigned long long)epoch);
        c->ops->event(c->owner, "+vote-for-leader", NULL, NULL, vote);
    }
    bool is_open = epoch > watch_record_group(c, w)->epoch;
    if (is_open && strcmp(from, controller_id(c)) != 0) w->others_us = c->now_us + OTHERS_US;
    controller_send_line(c, from, c->changed, "refused %s %llu %lld", w->name, (unsigned long long)w->refused,
                         (long long)(c->now_us - w->renewed_us));
}

void controller_member_fenced(struct controller *c, const char *member_id, uint64_t epoch, int64_t age_us,
                              int64_t now_us) {
    const struct watched_member *m = map_get(&c->members, slice_of(member_id));
    struct watched_group *w = m ? &c->groups[m->group] : NULL;
    if (w == NULL || w->failover == NULL) return;
    controller_enter(c, now_us);
    failover_member_fenced(w->failover, member_id, epoch, age_us, now_us);
    conduct(c, w);
    controller_leave(c);
}

void controller_member_detached(struct controller *c, const char *member_id,
                                const struct member_position *data, int64_t now_us) {
    const struct watched_member *m = map_get(&c->members, slice_of(member_id));
    struct watched_group *w = m ? &c->groups[m->group] : NULL;
    if (w == NULL || w->failover == NULL) return;
    controller_enter(c, now_us);
    failover_member_detached(w->failover, member_id, data, now_us);
    conduct(c, w);
    controller_leave(c);
}

/* --- orders --- */

/* A replica that could take over at once, or `target`. */
static bool has_successor(const struct controller *c, const struct watched_group *w, const char *target) {
    const struct watched_member *p = watch_primary(c, w);
    for (unsigned i = 0; i < w->member_count; i++) {
        const struct watched_member *m = w->members[i];
        if (m == p || m->down || m->observed.state != MEMBER_FOLLOWING) continue;
        if (target ? strcmp(m->id, target) == 0 : m->observed.priority > 0) return true;
    }
    return false;
}

bool controller_failover(struct controller *c, const char *group, enum failover_kind kind, const char *target,
                         int64_t now_us, struct buf *why) {
    struct watched_group *w = watch_group(c, group);
    const char *reason = NULL;
    if (w == NULL)
        reason = "there is no such group";
    else if (!register_is_member(c->part))
        reason = "this sentinel belongs to no deployment";
    else if (w->failover && kind != FAILOVER_FORCED) /* which is for one that cannot end */
        reason = "a failover of this group is in progress";
    else if (kind == FAILOVER_PLANNED && !has_successor(c, w, target))
        reason = target ? "that member has not all data, or is down" : "no replica has all data";
    if (reason) {
        buf_append_str(why, reason);
        return false;
    }
    controller_enter(c, now_us);
    const struct watched_member *p = watch_primary(c, w);
    conduct_end(w);
    w->ordered = true;
    begin(c, w, kind == FAILOVER_PLANNED && p->down ? FAILOVER_UNPLANNED : kind, target);
    conduct(c, w);
    controller_leave(c);
    return true;
}

void controller_abort_failover(struct controller *c, const char *group, int64_t now_us) {
    struct watched_group *w = watch_group(c, group);
    if (w == NULL) return;
    controller_enter(c, now_us);
    w->ordered = false;
    conduct(c, w);
    controller_leave(c);
}
