/* Decides when this sentinel starts a failover, carries out the failover's actions, and answers fence
 * requests.
 *
 * A group needs a failover in three cases: a quorum sees its primary down, the primary restarted and
 * cannot resume its epoch, or an earlier failover was left unfinished. Fences are never lifted, so an
 * unfinished failover must be completed. All sentinels notice the need at about the same time. The first
 * in the record's order starts, and the next takes over if nothing happens. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "sentinel/control/controller_int.h"
#include <stdio.h>
#include <sys/param.h>

#define BACKOFF_US   10000 /* doubles with each failover of a streak */
#define STREAK_US    10000000
#define PEER_WAIT_US 1000000 /* time that a sentinel gets to finish after requesting a fence */

/* A fence, a report, two phases of Paxos and the new record each take up to a round trip. */
static int64_t peer_wait_us(const struct controller *c) {
    return PEER_WAIT_US + 5 * sites_active_round_trip_us(&c->record);
}

void coordinator_end(struct watched_group *w) {
    if (w->failover) failover_destroy(&w->failover);
    w->manual = false;
}

/* Backs off when failovers keep confirming the same primary. The first few follow each other without
 * delay. */
static void back_off(const struct controller *c, struct watched_group *w) {
    bool soon = w->backoff_until_us && c->now_us < w->backoff_until_us + STREAK_US;
    w->streak = soon ? w->streak + 1 : 0;
    unsigned times = w->streak > 8 ? 8 : w->streak;
    w->backoff_until_us = c->now_us + (times < 3 ? 0 : BACKOFF_US << times);
}

void coordinator_next_epoch(struct watched_group *w, const struct record_group *before,
                            const struct record_group *now) {
    w->down_since_us = w->peer_wait_until_us = 0;
    if (strcmp(before->primary, now->primary) != 0) w->backoff_until_us = 0;
}

/* --- starting --- */

static void begin(struct controller *c, struct watched_group *w, enum failover_kind kind,
                  const char *target) {
    const struct record_group *g = watch_record_group(c, w);
    struct observed_state *observed = mem_alloc(w->member_count * sizeof(*observed));
    struct last_heartbeat last = w->last;
    last.down_us = w->last_us + w->down_after_us;
    for (unsigned i = 0; i < w->member_count; i++) {
        last.linked |= (uint64_t)w->members[i]->was_linked << i;
        observed[i] = w->members[i]->observed;
        if (w->members[i]->down) observed[i].state = MEMBER_SILENT;
    }
    must(w->failover == NULL && register_is_member(c->reg));
    must(w->member_count == g->member_count);
    controller_disturb(c, c->now_us);
    report_begin(c, w);
    w->failover = failover_create(
        kind, &c->record, g, observed, &last, target,
        MAX(register_configuration_since(c->reg), round_trips_unknown_renewal_us(c)), c->now_us);
    mem_free(observed);
}

/* Since when the group has needed a failover, or 0 if it needs none. A stalled server without replicas has no
 * successor, and a new epoch would only fail its requests. If it has restarted, it returns fenced. */
static int64_t needed_since_us(const struct controller *c, const struct watched_group *w) {
    const struct watched_member *p = watch_primary(c, w);
    const struct record_group *g = watch_record_group(c, w);
    bool may_go_on = g->member_count == 1 && (p->silent_epoch || !p->down);
    if (w->down_since_us && !may_go_on) return w->down_since_us;
    if (w->fence_epoch > g->epoch) return w->fenced_us + peer_wait_us(c);
    if (!p->heard || p->down || !p->observed.guarded || p->observed.state != MEMBER_FENCED) return 0;
    /* A restarted member stays fenced until it has stored the record that promotes it. */
    bool awaits_record = p->observed.epoch < g->epoch && strcmp(p->observed.run, g->run) == 0;
    if (!awaits_record) return p->fenced_us;
    return (p->fenced_us > w->promoted_us ? p->fenced_us : w->promoted_us) + peer_wait_us(c);
}

/* --- proposing --- */

static bool promote(void *arg, struct record *r, struct buf *why) {
    return homes_promote(r, arg, false, why);
}

static bool promote_on_request(void *arg, struct record *r, struct buf *why) {
    return homes_promote(r, arg, true, why);
}

static void proposed(void *arg, const char *why_not) { /* the next record shows the outcome */
    mem_free(arg);
}

/* --- actions --- */

/* A change of the group aborts its failover, and the sentinels make such changes themselves. A requested
 * handover then begins again: its primary may have stopped, and would only be confirmed a second later. */
static void finish(struct controller *c, struct watched_group *w, const struct failover_out *out) {
    const struct record_group *g = watch_record_group(c, w);
    const char *target = out->to[0] ? out->to : NULL;
    bool again = out->handover && w->manual && out->epoch == g->epoch + 1 && register_is_member(c->reg) &&
                 !watch_primary(c, w)->down && handover_has_successor(c, w, target);
    if (out->why) c->ops->event(c->owner, "-failover-abort", g, record_primary(g), out->why);
    coordinator_end(w);
    back_off(c, w);
    if (!again) return;
    w->manual = true;
    begin(c, w, FAILOVER_PLANNED, target);
}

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
        bool is_requested = w->manual && !watch_primary(c, w)->down;
        change_queue_add(c, is_requested ? promote_on_request : promote, proposed, p, peer_wait_us(c));
        break;
    }
    case FAILOVER_OUT_END: finish(c, w, out); break;
    }
}

void coordinator_run(struct controller *c, struct watched_group *w) {
    struct failover_out out;
    if (w->failover == NULL) {
        int64_t since_us = needed_since_us(c, w);
        if (since_us == 0 || c->now_us < since_us + watch_stagger_us(c) ||
            c->now_us < w->peer_wait_until_us || c->now_us < w->backoff_until_us ||
            !register_is_member(c->reg))
            return;
        begin(c, w, FAILOVER_UNPLANNED, NULL);
    }
    if (c->now_us >= failover_wakes_at(w->failover)) failover_tick(w->failover, c->now_us);
    if (w->down_since_us == 0 && !w->manual) failover_confirm(w->failover, c->now_us);
    report_steps(c, w);
    while (w->failover && failover_next(w->failover, &out))
        step(c, w, &out);
    stops_note_wait(c, w);
    coordinator_note_due(c, w);
}

void coordinator_note_due(struct controller *c, const struct watched_group *w) {
    if (w->failover && failover_wakes_at(w->failover) < c->failover_due_us)
        c->failover_due_us = failover_wakes_at(w->failover);
}

/* --- fencing --- */

void coordinator_fence(struct controller *c, struct watched_group *w, const char *from, uint64_t epoch) {
    if (epoch > w->fence_epoch) {
        w->fence_epoch = epoch;
        w->fenced_us = c->now_us;
        c->state_seq++;
        controller_disturb(c, c->now_us);
        char vote[RECORD_ID_LEN + 24];
        snprintf(vote, sizeof(vote), "%s %llu", from, (unsigned long long)epoch);
        c->ops->event(c->owner, "+vote-for-leader", NULL, NULL, vote);
    }
    bool is_pending = epoch > watch_record_group(c, w)->epoch;
    bool votes =
        record_sentinel(&c->record, slice_of(from)) != NULL; /* otherwise it only passes a fence on */
    if (is_pending && votes && strcmp(from, controller_id(c)) != 0)
        w->peer_wait_until_us = c->now_us + peer_wait_us(c);
    /* The reply waits for the disk even if the fence is not new, since its write may still be in progress. */
    must(w->fence_epoch >= epoch);
    int64_t age_us = c->now_us - MAX(w->renewed_us, round_trips_unknown_renewal_us(c));
    /* An older release would ignore the extension. It repeats its request until that has passed. */
    if (age_us < 0 && controller_zone_support(c, from) != ZONES_SUPPORTED) return;
    controller_send_line(c, from, c->state_seq,
                         age_us < 0 ? "refused %s %llu 0 %lld" : "refused %s %llu %lld", w->name,
                         (unsigned long long)w->fence_epoch, (long long)(age_us < 0 ? -age_us : age_us));
}

void controller_member_fenced(struct controller *c, const char *member_id, uint64_t epoch, int64_t age_us,
                              int64_t now_us) {
    const struct watched_member *m = map_get(&c->members, slice_of(member_id));
    struct watched_group *w = m ? &c->groups[m->group] : NULL;
    if (w == NULL || w->failover == NULL) return;
    controller_enter(c, now_us);
    failover_member_fenced(w->failover, member_id, epoch, age_us, now_us);
    coordinator_run(c, w);
    controller_leave(c);
}

void controller_member_detached(struct controller *c, const char *member_id,
                                const struct member_position *data, int64_t now_us) {
    const struct watched_member *m = map_get(&c->members, slice_of(member_id));
    struct watched_group *w = m ? &c->groups[m->group] : NULL;
    if (w == NULL || w->failover == NULL) return;
    controller_enter(c, now_us);
    failover_member_detached(w->failover, member_id, data, now_us);
    coordinator_run(c, w);
    controller_leave(c);
}

/* --- operator requests --- */

static bool has_live_replica(const struct controller *c, const struct watched_group *w) {
    for (unsigned i = 0; i < w->member_count; i++)
        if (w->members[i] != watch_primary(c, w) && !w->members[i]->down) return true;
    return false;
}

static bool request(struct controller *c, const char *group, enum failover_kind kind,
                    enum handover_cause cause, const char *target, int64_t now_us, struct buf *why) {
    struct watched_group *w = watch_group(c, group);
    const char *reason = NULL;
    if (w == NULL)
        reason = "there is no such group";
    else if (!register_is_member(c->reg))
        reason = controller_is_standby(c) ? controller_membership_problem(c)
                                          : "this sentinel belongs to no deployment";
    else if (w->failover && kind != FAILOVER_FORCED) /* FORCED replaces a stuck one */
        reason = "a failover of this group is in progress";
    else if (kind == FAILOVER_FORCED && !watch_primary(c, w)->down &&
             watch_primary(c, w)->observed.state == MEMBER_LEADING && !has_live_replica(c, w))
        reason = "every replica is down";
    if (reason) {
        buf_append_str(why, reason);
        return false;
    }
    if (kind == FAILOVER_PLANNED && !handover_is_admitted(c, w, cause, target, why)) return false;
    controller_enter(c, now_us);
    const struct watched_member *p = watch_primary(c, w);
    coordinator_end(w);
    w->manual = true;
    begin(c, w, kind == FAILOVER_PLANNED && p->down ? FAILOVER_UNPLANNED : kind, target);
    coordinator_run(c, w);
    controller_leave(c);
    return true;
}

bool controller_failover(struct controller *c, const char *group, enum failover_kind kind, const char *target,
                         int64_t now_us, struct buf *why) {
    return request(c, group, kind, HANDOVER_REQUESTED, target, now_us, why);
}

bool controller_hand_over(struct controller *c, const char *group, enum handover_cause cause,
                          const char *target, int64_t now_us, struct buf *why) {
    return request(c, group, FAILOVER_PLANNED, cause, target, now_us, why);
}

bool controller_may_hand_over(const struct controller *c, const char *member_id, struct buf *why) {
    const struct watched_member *m = map_get(&c->members, slice_of(member_id));
    const struct watched_group *w = &c->groups[m->group];
    if (w->failover || needed_since_us(c, w) || watch_primary(c, w)->down) {
        buf_append_str(why, "a failover is due or in progress");
        return false;
    }
    return handover_is_admitted(c, w, HANDOVER_OPTIONAL, member_id, why) && handover_keeps_writes(c, m, why);
}

void controller_abort_failover(struct controller *c, const char *group, int64_t now_us) {
    struct watched_group *w = watch_group(c, group);
    if (w == NULL) return;
    controller_enter(c, now_us);
    w->manual = false;
    coordinator_run(c, w);
    controller_leave(c);
}
