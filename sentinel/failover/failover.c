/* The failover state machine (failover.h describes the protocol).
 *
 *      planned:    ANNOUNCE ─► STOP_PRIMARY ─► CATCH_UP ──────────────┐
 *                                   │ primary dies │                  ▼
 *      unplanned:                   └──────────────┴► FENCE ─► DETACH ─► PROPOSE ─► END
 *
 * Every input updates what is known about one sentinel or member and then calls `advance`, which runs the
 * current phase's step function. A step function enters the next phase if it can, and returns the time at
 * which it wants to run again. Unanswered requests are repeated, so any message may be lost. */
#include "sentinel/failover/failover.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/sites/sites.h"
#include "sentinel/failover/failover_hold.h"
#include "sentinel/failover/rules.h"
#include "sentinel/failover/state.h"
#include <string.h>

#define RETRY_US          100000  /* interval for repeating unanswered requests */
#define STRAGGLER_WAIT_US 200000  /* extra wait for further reports once there are enough */
#define LONG_WAIT_US      5000000 /* the same wait, before keeping an old primary that may have lost writes */
#define FORCED_STOP_US    500000  /* time that a primary gets to stop before a forced failover ignores it */
#define HANDOVER_TIMEOUT_US 2000000 /* limit on each wait of a planned handover */

static const struct {
    bool reports, is_candidate, takes_over;
} standby_cases[] = {
    [STANDBY_ABSENT] = {0},
    [STANDBY_IGNORED] = {0},
    [STANDBY_ASKED] = {.reports = true},
    [STANDBY_ELIGIBLE] = {.reports = true, .is_candidate = true},
    [STANDBY_TARGET] = {.takes_over = true},
};

/* --- member state --- */

static struct failover_member *member_of(struct failover *f, const char *id) {
    for (unsigned i = 0; i < f->member_count; i++)
        if (strcmp(f->members[i].id, id) == 0) return &f->members[i];
    return NULL;
}

static bool is_primary(const struct failover *f, const struct failover_member *m) {
    return m == &f->members[f->primary];
}

static bool takes_part(const struct failover *f, const struct failover_member *m) {
    return rule_takes_part(m->standby) || standby_cases[f->standby].is_candidate;
}

static bool has_data(const struct failover_member *m) {
    return m->state != MEMBER_SILENT && m->offset > 0;
}

/* A primary that has fenced its own epoch serves no more clients, even if its lease is still valid. */
static bool has_stopped(const struct failover *f) {
    return f->members[f->primary].fenced;
}

static void observe(struct failover_member *m, const struct observed_state *s) {
    if (m->reported && s->state != MEMBER_SILENT && strcmp(m->data.run, s->run) != 0)
        m->reported = false; /* it restarted, and may have lost data since its report */
    if (!m->reported && s->state != MEMBER_SILENT && strcmp(m->run, s->run) != 0)
        m->fenced = false; /* it may have lost the fence with its disk, so fence it again */
    if (s->state != MEMBER_SILENT || m->run[0] == '\0') memcpy(m->run, s->run, sizeof(m->run));
    must(m->fenced || !m->reported);
    m->state = s->state;
    m->guarded = s->guarded;
    m->wiped = s->guarded && s->version == 0;
    m->awaits_disk |= s->disk_wait_ms >= DISK_SUSPECT_MS;
    m->epoch = s->epoch;
    m->offset = s->offset;
    m->priority = s->priority;
}

/* Whether the member is known to be a real Redis, which neither holds nor renews leases and cannot be
 * fenced. */
static bool is_real_redis(const struct failover_member *m) {
    return m->run[0] && !m->guarded;
}

/* Gets a member's position, or returns false if it is unknown. For a real Redis this is its latest INFO. */
static bool position_of(const struct failover_member *m, struct member_position *data) {
    if (m->state == MEMBER_SILENT) return false; /* it cannot be promoted, and may return with less data */
    if (!is_real_redis(m)) {
        *data = m->data;
        return m->reported;
    }
    *data = (struct member_position){.epoch = m->epoch, .offset = m->offset};
    data->completeness = m->state == MEMBER_FOLLOWING ? DATA_COMPLETE : DATA_NONE;
    return m->state == MEMBER_FOLLOWING;
}

/* A member that is still loading its files reports no data, and is asked again. */
static bool has_final_report(const struct failover_member *m) {
    return m->reported && m->data.completeness != DATA_NONE && m->data.past != PAST_DROPPED;
}

/* --- the lease --- */

/* The latest time at which a majority of sentinels can have renewed the old primary's lease. Sentinels
 * that have not fenced are assumed to be renewing still. A majority needs k fenced sentinels in addition
 * to those, so the answer is the k-th latest renewal among the fenced ones. */
static int64_t renewed_by_sentinels_us(const struct failover *f) {
    int64_t times_us[RECORD_SENTINELS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < f->sentinel_count; i++) {
        if (!f->sentinels[i].fenced) continue;
        unsigned at = count++; /* insertion sort, latest first */
        for (; at > 0 && times_us[at - 1] < f->sentinels[i].renewed_us; at--)
            times_us[at] = times_us[at - 1];
        times_us[at] = f->sentinels[i].renewed_us;
    }
    unsigned others = f->sentinel_count - count, majority = f->sentinel_count / 2 + 1;
    must(count > 0);
    return times_us[others < majority ? majority - 1 - others : 0];
}

/* The latest time at which the replicas can have renewed the lease, or INT64_MAX if that is still unknown.
 * Such a renewal needs every replica that the primary knows, so the first one to fence ends it. But the
 * primary may not know a newly added replica yet. In that case either all replicas must fence, or
 * LONG_WAIT_US must pass. */
static int64_t renewed_by_replicas_us(const struct failover *f) {
    int64_t first_us = INT64_MAX;
    bool all = true;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        if (is_primary(f, m) || !takes_part(f, m)) continue;
        if (is_real_redis(m)) return 0;
        all &= m->fenced;
        if (m->fenced && m->renewed_us < first_us) first_us = m->renewed_us;
    }
    if (all || !f->members_unconfirmed || first_us == INT64_MAX) return first_us;
    return f->phase_us + LONG_WAIT_US - LEASE_US - LEASE_DRIFT_US;
}

/* The time by which the old primary's lease has certainly expired, or INT64_MAX if that is still unknown. */
static int64_t lease_ends_us(const struct failover *f) {
    if (has_stopped(f)) return f->began_us;
    if (is_real_redis(&f->members[f->primary])) return f->began_us;
    if (f->primary_may_be_alone && !f->forced) return INT64_MAX;
    int64_t last_us = renewed_by_sentinels_us(f), replicas_us = renewed_by_replicas_us(f);
    if (replicas_us == INT64_MAX) return INT64_MAX;
    if (replicas_us > last_us) last_us = replicas_us;
    last_us = rule_last_renewal(last_us, f->configuration_since_us);
    return last_us + LEASE_US + LEASE_DRIFT_US;
}

/* --- choosing the candidate --- */

/* Priority 0 outweighs the position only if acks is 0, and not when an operator asks for the standby's copy.
 */
static bool is_barred(const struct failover *f, const struct failover_member *m) {
    return m->priority == 0 && f->fence_quorum == 0 &&
           !(m->standby && standby_cases[f->standby].is_candidate);
}

/* Whether `a` is a better candidate than `b`: by position, then priority, then home, then id. A real Redis
 * primary keeps writing during a handover, so its replicas' offsets mostly show which was polled last; there
 * the priority comes first. */
static bool is_better(const struct failover *f, const struct failover_member *a,
                      const struct member_position *a_data, const struct failover_member *b,
                      const struct member_position *b_data) {
    if (is_barred(f, a) != is_barred(f, b)) return is_barred(f, b);
    int order = rule_compare(a_data, b_data);
    bool still_writing = f->kind == FAILOVER_PLANNED && is_real_redis(&f->members[f->primary]);
    bool by_priority = still_writing && f->fence_quorum == 0 && a->priority != b->priority;
    if (order && !by_priority) return order > 0;
    if (a->priority != b->priority) return b->priority == 0 || (a->priority && a->priority < b->priority);
    if (a->at_home != b->at_home) return a->at_home;
    return strcmp(a->id, b->id) < 0;
}

/* With `complete_only`, members that may have lost writes are no candidates. */
static const struct failover_member *best_candidate(const struct failover *f, bool complete_only,
                                                    struct member_position *best_data) {
    const struct failover_member *chosen = NULL;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        struct member_position data;
        if (!takes_part(f, m) || !position_of(m, &data) || data.completeness == DATA_NONE) continue;
        if (data.epoch > f->promotion.epoch) continue; /* written in a group that it was in before */
        if (data.past == PAST_DROPPED) continue;
        bool wiped = m->wiped && data.completeness != DATA_COMPLETE; /* its heartbeat may be the older news */
        if (wiped && f->fence_quorum && f->kind != FAILOVER_FORCED) continue;
        if (complete_only && data.completeness != DATA_COMPLETE) continue;
        if (is_barred(f, m) && !is_primary(f, m)) continue;
        if (chosen && !is_better(f, m, &data, chosen, best_data)) continue;
        chosen = m;
        *best_data = data;
    }
    return chosen;
}

/* Whether enough members have reported to choose safely. selection_deadline_us decides how long to wait
 * for the rest. */
static bool has_report_quorum(const struct failover *f) {
    if (f->fence_quorum == 0) return true;
    unsigned count = 0, counted = 0;
    struct member_position data;
    if (position_of(&f->members[f->primary], &data) && data.completeness == DATA_COMPLETE) return true;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        if (is_primary(f, m) || m->away || !takes_part(f, m) || !position_of(m, &data) ||
            data.completeness != DATA_COMPLETE)
            continue;
        count++;
        counted += m->counts;
    }
    return rule_enough_reported(count, f->fence_quorum) ||
           (f->zone_quorum && rule_enough_reported(counted, f->zone_quorum));
}

/* Whether every member that can hold an acknowledged write has reported. No better copy can turn up then,
 * even if crashes have left too few members that can prove their data complete. */
static bool all_are_back(const struct failover *f) {
    unsigned members = 0, back = 0, wiped = 0;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        struct member_position data;
        if (m->away || !takes_part(f, m)) continue;
        members++;
        back += position_of(m, &data) && rule_is_back(&data, m->guarded && !m->wiped);
        wiped += m->wiped;
    }
    return rule_all_back(back, wiped, members, f->fence_quorum);
}

/* Without a fence quorum, nothing proves that `chosen` is recent. If it may be stale, this is how long the
 * old primary gets to return with its data. */
static int64_t stale_deadline_us(const struct failover *f, const struct failover_member *chosen,
                                 const struct member_position *data) {
    const struct failover_member *p = &f->members[f->primary];
    bool was_linked = f->last.linked >> (chosen - f->members) & 1;
    if (f->fence_quorum || f->kind != FAILOVER_UNPLANNED || chosen == p) return 0;
    if (rule_is_current(data, was_linked, &f->last)) return 0;
    if (p->state != MEMBER_FENCED) return f->last.down_us;
    if (p->reported)
        return p->data.completeness == DATA_NONE ? INT64_MAX : 0; /* it is loading, or has lost */
    return f->last.down_us > f->phase_us + LONG_WAIT_US ? f->last.down_us : f->phase_us + LONG_WAIT_US;
}

/* Whether a candidate has lost its data or never received this group's. A stream without an epoch does not
 * prove that: it may come from a real Redis or predate the sentinels, or the group may never have been
 * written to. */
static bool is_empty(const struct failover *f, const struct member_position *data) {
    const struct failover_member *p = &f->members[f->primary];
    if (data->completeness == DATA_COMPLETE || data->epoch || is_real_redis(p)) return false;
    bool died_unwritten = p->state == MEMBER_SILENT && p->run[0] && p->offset == 0;
    return f->promotion.epoch > 1 || (data->offset == 0 && !died_unwritten);
}

/* How long to wait for members that have not reported. They may have more data than `chosen`, and would
 * lose it by syncing from it. */
static int64_t selection_deadline_us(const struct failover *f, const struct failover_member *chosen,
                                     const struct member_position *data) {
    bool missing = false, forced = f->kind == FAILOVER_FORCED, empty = !forced && is_empty(f, data);
    struct member_position ignored;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        bool may_report =
            !is_primary(f, m) || m->state == MEMBER_FENCED || (empty && m->state == MEMBER_SILENT);
        if (may_report && takes_part(f, m) && !position_of(m, &ignored)) missing = true;
    }
    if (!missing) return f->phase_us;
    if (empty) return INT64_MAX;
    if (!is_primary(f, chosen) || data->completeness == DATA_COMPLETE || forced)
        return f->phase_us + f->straggler_wait_us;
    /* The old primary restarted and may lack writes. If it has nothing from its own epoch, wait
     * indefinitely rather than let the replicas lose their data to it. */
    return data->epoch < f->promotion.epoch ? INT64_MAX : f->phase_us + LONG_WAIT_US;
}

/* --- phases --- */

static void enter_phase(struct failover *f, enum failover_phase phase, int64_t now_us) {
    must(phase >= f->phase);
    /* Replicas may catch up to the primary's final offset only once the primary has stopped. */
    if (phase == PHASE_CATCH_UP) must(has_stopped(f) && f->members[f->primary].reported);
    f->phase = phase;
    f->phase_us = f->retry_us = now_us;
}

/* `run` identifies the process whose data the choice is based on. */
static void propose(struct failover *f, const struct failover_member *m, const char *run, int64_t now_us) {
    must(f->phase < PHASE_PROPOSE && f->promotion.primary[0] == '\0'); /* a failover proposes only once */
    memcpy(f->promotion.primary, m->id, sizeof(f->promotion.primary));
    memcpy(f->promotion.run, run, sizeof(f->promotion.run));
    enter_phase(f, PHASE_PROPOSE, now_us);
}

static void end(struct failover *f, const char *why) {
    f->phase = PHASE_END;
    f->end_due = true;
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

static unsigned fenced_sentinels(const struct failover *f) {
    unsigned count = 0;
    for (unsigned i = 0; i < f->sentinel_count; i++)
        count += f->sentinels[i].fenced;
    return count;
}

/* A primary that has stopped itself would wait forever if this sentinel died. So a majority of sentinels
 * must fence first, which obliges them to finish the failover. */
static int64_t step_announce(struct failover *f, int64_t now_us) {
    if (rule_majority_fenced(fenced_sentinels(f), f->sentinel_count))
        enter_phase(f, PHASE_STOP_PRIMARY, now_us);
    else if (now_us >= f->began_us + f->handover_timeout_us)
        failover_confirm(f, now_us);
    return f->began_us + f->handover_timeout_us;
}

static void give_up_handover(struct failover *f, int64_t now_us) {
    f->kind = f->forced ? FAILOVER_FORCED : FAILOVER_UNPLANNED;
    enter_phase(f, PHASE_FENCE, now_us);
}

static int64_t step_stop_primary(struct failover *f, int64_t now_us) {
    struct failover_member *p = &f->members[f->primary];
    int64_t until_us = f->forced ? f->phase_us + f->forced_stop_us : f->began_us + f->handover_timeout_us;
    /* A primary that waits for its disk could not store a confirmation either. Soon it has either stored its
     * fence, or counts as down. */
    if (p->awaits_disk && !f->forced) until_us += DISK_HANGS_MS * 1000;
    if (p->state != MEMBER_LEADING ||
        (p->reported && !rule_knows_stream_end(&p->data, f->primary_run))) { /* it died or restarted */
        give_up_handover(f, now_us);
    } else if (p->reported) {
        enter_phase(f, PHASE_CATCH_UP, now_us);
    } else if (now_us >= until_us && f->forced) {
        give_up_handover(f, now_us);
    } else if (now_us >= until_us) {
        failover_confirm(f, now_us);
    }
    return now_us < until_us ? until_us : INT64_MAX;
}

/* These tell whether a replica has the stopped primary's whole stream: by its heartbeat, and by its report.
 */
static bool has_caught_up(const struct failover *f, const struct failover_member *m) {
    const struct failover_member *p = &f->members[f->primary];
    return m != p && m->state == MEMBER_FOLLOWING && m->epoch == p->data.epoch && m->offset >= p->data.offset;
}

static bool has_reported_all(const struct failover *f, const struct failover_member *m) {
    return !is_primary(f, m) && m->reported && m->data.completeness == DATA_COMPLETE &&
           rule_compare(&m->data, &f->members[f->primary].data) >= 0;
}

static bool site_has_stream(const struct failover *f,
                            bool (*has_stream)(const struct failover *, const struct failover_member *)) {
    unsigned copies = 0;
    bool target = false;
    for (const struct failover_member *m = f->members; m < f->members + f->member_count; m++) {
        if (!m->with_target || !(has_stream(f, m) || has_reported_all(f, m))) continue;
        copies++;
        target |= strcmp(f->target, m->id) == 0;
    }
    return target && rule_site_has_stream(copies, f->acks);
}

/* Whether a handover needs this replica's report: it is the named target, or it has the best priority. The
 * members of a far site may get the stream through each other, so they detach only when enough have it. */
static bool is_handover_candidate(const struct failover *f, const struct failover_member *m) {
    if (standby_cases[f->standby].takes_over) return m->with_target && site_has_stream(f, has_caught_up);
    if (!takes_part(f, m)) return false;
    if (f->target[0]) return strcmp(f->target, m->id) == 0;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *other = &f->members[i];
        bool can = !is_primary(f, other) && takes_part(f, other) && other->guarded &&
                   other->state == MEMBER_FOLLOWING;
        bool precedes = other->priority < m->priority ||
                        (other->priority == m->priority && other->at_home && !m->at_home);
        if (can && other->priority && precedes && !f->any_priority) return false;
    }
    return m->priority > 0;
}

static int64_t step_catch_up(struct failover *f, int64_t now_us) {
    const struct failover_member *p = &f->members[f->primary], *chosen = NULL;
    if (p->state != MEMBER_LEADING) {
        give_up_handover(f, now_us);
        return now_us;
    }
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        if (!has_reported_all(f, m)) continue;
        if (standby_cases[f->standby].takes_over
                ? strcmp(f->target, m->id) != 0 || !site_has_stream(f, has_reported_all)
                : !takes_part(f, m))
            continue;
        if (m->priority == 0 && f->target[0] == '\0') continue;
        if (chosen == NULL || is_better(f, m, &m->data, chosen, &chosen->data)) chosen = m;
    }
    f->any_priority = now_us >= f->phase_us + f->handover_timeout_us / 2;
    if (chosen)
        propose(f, chosen, chosen->data.run, now_us);
    else if (now_us >= f->phase_us + f->handover_timeout_us)
        failover_confirm(f, now_us);
    return f->phase_us + f->handover_timeout_us;
}

static int64_t step_fence(struct failover *f, int64_t now_us) {
    unsigned fenced = fenced_sentinels(f), members = 0;
    for (const struct failover_member *m = f->members; m < f->members + f->member_count; m++)
        members += takes_part(f, m) && (m->fenced || (!m->guarded && m->state == MEMBER_FOLLOWING));
    if (members == 0 || (!has_stopped(f) && !rule_majority_fenced(fenced, f->sentinel_count)))
        return INT64_MAX;
    int64_t ends_us = lease_ends_us(f);
    if (!rule_lease_is_over(ends_us, now_us)) return ends_us;
    rule_assert_detachable(f, ends_us, now_us);
    enter_phase(f, PHASE_DETACH, now_us);
    return ends_us;
}

static unsigned live_standby_members(const struct failover *f) {
    unsigned count = 0;
    for (const struct failover_member *m = f->members; m < f->members + f->member_count; m++)
        count += m->standby && !m->away && m->state != MEMBER_SILENT;
    return count;
}

static int64_t step_detach(struct failover *f, int64_t now_us) {
    struct member_position data;
    bool forced = f->kind == FAILOVER_FORCED, quorum = has_report_quorum(f);
    bool proven = f->fence_quorum && quorum && !forced && !f->awaits_all;
    const struct failover_member *chosen = best_candidate(f, proven, &data);
    enum failover_hold hold = chosen ? failover_hold_reason(f, &data, f->fence_quorum && quorum) : HOLD_NONE;
    if (!proven && failover_hold_awaits_dropped(f, chosen ? &data : NULL)) hold = HOLD_DROPPED;
    f->hold = forced && chosen ? HOLD_NONE : hold;
    if (chosen == NULL || !((quorum && !f->awaits_all) || forced || all_are_back(f))) {
        f->phase_us = now_us; /* after an outage members return together; time the wait from the first */
        return INT64_MAX;
    }
    int64_t until_us = selection_deadline_us(f, chosen, &data),
            stale_us = stale_deadline_us(f, chosen, &data);
    if (stale_us > until_us) until_us = stale_us;
    bool has_proof = quorum && best_candidate(f, true, &(struct member_position){0});
    int64_t standby_us = standby_wait_until_us(f, &data, has_proof, is_empty(f, &data));
    if (standby_us > until_us) until_us = standby_us;
    if (f->hold) return INT64_MAX;
    int64_t boot_us = failover_hold_boot_deadline_us(f, chosen, &data);
    if (!forced && now_us < boot_us && until_us <= boot_us) {
        f->hold = HOLD_BOOTING;
        return boot_us;
    }
    if (now_us < until_us) return until_us;
    if (forced && f->standby_data == STANDBY_HAS_MORE) {
        f->standby = STANDBY_ELIGIBLE;
        chosen = best_candidate(f, false, &data);
    }
    if (proven) rule_assert_promotable(f, &data);
    if (!quorum || chosen->standby || f->standby_data == STANDBY_MAY_HAVE_MORE || hold || boot_us ||
        failover_hold_may_lack_writes(f, &data)) {
        f->promotion.loss = forced ? LOSS_FORCED : boot_us ? LOSS_TIMEOUT : LOSS_CRASH;
        f->promotion.offset = data.offset;
    }
    f->promotion.lacks_replicas = chosen->standby && f->acks && live_standby_members(f) <= f->acks;
    propose(f, chosen, data.run, now_us);
    return until_us;
}

static int64_t advance_phase(struct failover *f, int64_t now_us) {
    switch (f->phase) {
    case PHASE_ANNOUNCE: return step_announce(f, now_us);
    case PHASE_STOP_PRIMARY: return step_stop_primary(f, now_us);
    case PHASE_CATCH_UP: return step_catch_up(f, now_us);
    case PHASE_FENCE: return step_fence(f, now_us);
    case PHASE_DETACH: return step_detach(f, now_us);
    case PHASE_PROPOSE:
    case PHASE_END: break;
    }
    return INT64_MAX;
}

/* Whether the current phase still needs a reply from this member. */
static bool is_awaited(const struct failover *f, const struct failover_member *m) {
    const struct failover_member *p = &f->members[f->primary];
    if (!m->guarded || has_final_report(m)) return false;
    if (!takes_part(f, m) && f->phase != PHASE_CATCH_UP && !standby_cases[f->standby].reports) return false;
    switch (f->phase) {
    case PHASE_ANNOUNCE: return false;
    case PHASE_STOP_PRIMARY: return m == p;
    case PHASE_CATCH_UP: /* detach only replicas that have caught up; the others need their link */
        return has_caught_up(f, m) && is_handover_candidate(f, m);
    case PHASE_FENCE: return !m->fenced && (m != p || m->state == MEMBER_FENCED);
    case PHASE_DETACH: return m != p || m->state == MEMBER_FENCED;
    case PHASE_PROPOSE:
    case PHASE_END: break;
    }
    return false;
}

static bool is_handover(const struct failover *f) {
    return f->kind == FAILOVER_PLANNED && !f->forced;
}

static void schedule_requests(struct failover *f, int64_t now_us) {
    /* The other sentinels see a primary that is up, though it may hang or hand over, and would confirm it a
     * second after they fenced. Each request holds them off. */
    bool slow_handover = is_handover(f) && now_us >= f->began_us + RETRY_US;
    bool insists =
        (f->forced || slow_handover) && f->phase < PHASE_PROPOSE && now_us < f->began_us + LONG_WAIT_US;
    for (unsigned i = 0; i < f->sentinel_count; i++)
        f->sentinels[i].request_due = insists || (f->phase <= PHASE_FENCE && !f->sentinels[i].fenced);
    for (unsigned i = 0; i < f->member_count; i++)
        f->members[i].request_due = is_awaited(f, &f->members[i]);
    f->propose = f->phase == PHASE_PROPOSE;
}

static void advance(struct failover *f, int64_t now_us) {
    enum failover_phase before;
    do {
        before = f->phase;
        f->due_us = advance_phase(f, now_us);
    } while (f->phase != before);
    if (now_us >= f->retry_us) {
        f->retry_us = now_us + (f->phase == PHASE_PROPOSE ? 10 * RETRY_US : RETRY_US);
        schedule_requests(f, now_us);
    }
    if (f->retry_us < f->due_us) f->due_us = f->retry_us;
    if (f->phase == PHASE_END) f->due_us = INT64_MAX;
}

/* --- inputs and outputs --- */

static void admit_standby(struct failover *f, const struct record *r, const struct record_group *g,
                          uint64_t primary_version) {
    const struct record_member *target = record_member(g, slice_of(f->target));
    f->acks =
        g->acks || record_election_acks(g) > f->last.promised ? record_election_acks(g) : f->last.promised;
    bool crosses =
        f->kind == FAILOVER_PLANNED && target && target->standby && rule_may_cross(r, g, primary_version);
    bool is_needed = f->forced, has_standby = false;
    f->longest_round_trip_us = sites_longest_round_trip_us(r);
    f->ends_takeover = record_group_is_rebuilt(g) && r->generation.counter % GENERATION_TAKEOVER_STEP == 0;
    for (unsigned i = 0; i < f->member_count; i++) {
        struct failover_member *m = &f->members[i];
        has_standby |= m->standby;
        m->with_target = crosses && !m->away && strcmp(g->members[i].site, target->site) == 0;
        if (!m->standby && (has_data(m) || m->state == MEMBER_LEADING)) is_needed = false;
    }
    if (has_standby) f->standby = crosses ? STANDBY_TARGET : is_needed ? STANDBY_ELIGIBLE : STANDBY_IGNORED;
}

struct failover *failover_create(enum failover_kind kind, const struct record *r,
                                 const struct record_group *g, const struct observed_state *observed,
                                 const struct last_heartbeat *last, const char *target,
                                 int64_t configuration_since_us, int64_t now_us) {
    struct failover *f = mem_zalloc(sizeof(*f) + g->member_count * sizeof(f->members[0]));
    f->kind = kind;
    f->promotion = (struct record_promotion){
        .epoch = g->epoch, .changed = g->changed, .configuration = r->configuration};
    memcpy(f->promotion.group, g->name, sizeof(g->name));
    if (target) memcpy(f->target, target, strlen(target) + 1);
    f->forced = kind == FAILOVER_FORCED;
    f->last = *last;
    struct member_position awaited = failover_hold_stop_position(g, RECORD_AWAITED);
    if (awaited.epoch >= last->persisted_epoch) {
        f->last.persisted_epoch = awaited.epoch;
        f->last.persisted = awaited.offset;
    }
    f->has_led = g->run[0] != '\0';
    f->stopped_at = failover_hold_stop_position(g, RECORD_STOPPED_AT);
    f->reached = failover_hold_stop_position(g, RECORD_REACHED);
    f->boot_wait_us = failover_hold_boot_wait_us(g);
    f->fence_quorum = rule_fence_quorum(g, last->promised);
    f->zone_quorum = rule_zone_quorum(g);
    f->configuration_since_us = configuration_since_us;
    f->began_us = now_us;
    f->straggler_wait_us = STRAGGLER_WAIT_US + sites_active_round_trip_us(r);
    /* This outlasts the delay of the fence in server/coordination/transaction/handover.c. */
    f->forced_stop_us = FORCED_STOP_US + 2 * sites_longest_round_trip_us(r);
    f->handover_timeout_us = HANDOVER_TIMEOUT_US + 4 * sites_longest_round_trip_us(r);
    for (; f->sentinel_count < r->sentinel_count; f->sentinel_count++)
        memcpy(f->sentinels[f->sentinel_count].id, r->sentinels[f->sentinel_count].id,
               sizeof(f->sentinels[0].id));
    for (; f->member_count < g->member_count; f->member_count++) {
        struct failover_member *m = &f->members[f->member_count];
        memcpy(m->id, g->members[f->member_count].id, sizeof(m->id));
        m->away = g->members[f->member_count].away;
        m->standby = g->members[f->member_count].standby;
        m->counts = record_ack_counts(g, &g->members[f->member_count]);
        m->at_home = sites_is_at_home(g, &g->members[f->member_count]) && !sites_is_standby(r, g->home.site);
        observe(m, &observed[f->member_count]);
        if (strcmp(m->id, g->primary) != 0) continue;
        f->primary = f->member_count;
        f->members_unconfirmed = m->guarded && observed[f->member_count].version < g->changed;
        f->primary_may_be_alone = record_primary_may_be_alone(g, observed[f->member_count].version);
        memcpy(f->primary_run, m->run, sizeof(f->primary_run));
    }
    must(strcmp(f->members[f->primary].id, g->primary) == 0);
    admit_standby(f, r, g, observed[f->primary].version);
    f->awaits_all = rule_awaits_all(g) && !is_real_redis(&f->members[f->primary]);
    if (f->forced && f->members[f->primary].state == MEMBER_LEADING) f->kind = FAILOVER_PLANNED;
    bool planned = f->kind == FAILOVER_PLANNED && f->members[f->primary].guarded;
    enter_phase(f, planned ? PHASE_ANNOUNCE : PHASE_FENCE, now_us);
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
        if (strcmp(s->id, id) != 0 || epoch <= f->promotion.epoch || s->fenced) continue;
        s->fenced = true;
        s->request_due = false;
        s->renewed_us = now_us - age_us;
        advance(f, now_us);
    }
}

void failover_member_fenced(struct failover *f, const char *id, uint64_t epoch, int64_t age_us,
                            int64_t now_us) {
    struct failover_member *m = member_of(f, id);
    if (m == NULL || epoch <= f->promotion.epoch || m->fenced) return;
    m->fenced = true;
    m->renewed_us = now_us - age_us;
    m->request_due = f->phase != PHASE_FENCE && is_awaited(f, m);
    advance(f, now_us);
}

void failover_member_detached(struct failover *f, const char *id, const struct member_position *data,
                              int64_t now_us) {
    struct failover_member *m = member_of(f, id);
    if (m == NULL || !m->fenced || has_final_report(m)) return;
    m->reported = true;
    m->request_due = false;
    m->data = *data;
    if (m->standby && has_final_report(m)) {
        m->writes = *data;
        if (data->control_bytes <= data->offset) m->writes.offset -= data->control_bytes;
    }
    advance(f, now_us);
}

void failover_member_observed(struct failover *f, const char *id, const struct observed_state *observed,
                              int64_t now_us) {
    struct failover_member *m = member_of(f, id);
    if (m == NULL) return;
    bool awaited = is_awaited(f, m);
    observe(m, observed);
    if (is_awaited(f, m) && !awaited) m->request_due = true;
    advance(f, now_us);
}

void failover_member_priority(struct failover *f, const char *id, unsigned priority) {
    struct failover_member *m = member_of(f, id);
    if (m) m->priority = priority;
}

/* What the primary confirmed before it failed may reach the record only now. */
static void learn_confirmations(struct failover *f, const struct record_group *g) {
    if (record_setting(g, RECORD_FIRST_REPLICA) == NULL) f->primary_may_be_alone = false;
    f->zone_quorum = rule_zone_quorum(g);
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
    else
        learn_confirmations(f, g);
    if (g) f->boot_wait_us = failover_hold_boot_wait_us(g);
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
        if (!f->sentinels[i].request_due) continue;
        f->sentinels[i].request_due = false;
        out->kind = FAILOVER_OUT_FENCE_SENTINEL;
        memcpy(out->to, f->sentinels[i].id, sizeof(out->to));
        return true;
    }
    for (unsigned i = 0; i < f->member_count; i++) {
        if (!f->members[i].request_due) continue;
        f->members[i].request_due = false;
        /* No link is dropped while the old primary may still hold its lease. */
        if (f->members[i].fenced) must(f->phase != PHASE_ANNOUNCE && f->phase != PHASE_FENCE);
        out->kind = f->members[i].fenced ? FAILOVER_OUT_DETACH : FAILOVER_OUT_FENCE_MEMBER;
        memcpy(out->to, f->members[i].id, sizeof(out->to));
        return true;
    }
    if (f->propose) {
        f->propose = false;
        out->kind = FAILOVER_OUT_PROPOSE;
        out->promotion = f->promotion;
        return true;
    }
    if (!f->end_due) return false;
    f->end_due = false;
    out->kind = FAILOVER_OUT_END;
    out->handover = is_handover(f);
    memcpy(out->to, f->target, sizeof(out->to));
    return true;
}

enum failover_stage failover_stage(const struct failover *f) {
    if (f->phase >= PHASE_PROPOSE) return f->phase == PHASE_END ? FAILOVER_ENDED : FAILOVER_PROPOSING;
    return fenced_sentinels(f) > f->sentinel_count / 2 ? FAILOVER_SELECTING : FAILOVER_FENCING;
}

enum failover_hold failover_hold(const struct failover *f) {
    return f->phase == PHASE_DETACH ? f->hold : HOLD_NONE;
}

const char *failover_candidate(const struct failover *f) {
    return f->promotion.primary;
}
