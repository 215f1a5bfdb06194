/* Carries out the record's plan. Every sentinel hears the servers' reports and could take each step. They
 * wait in the record's order, so usually the first one does, and the compare-and-swap makes a second attempt
 * harmless.
 *
 *      report, new record or tick ─► next_action ─► wait for this sentinel's turn ─► change of the record
 *
 * A sentinel stores nothing of its own about a plan. After a restart it gets new reports within 100 ms, and
 * its timeouts start again. */
#include "common/base/mem.h"
#include "common/record/words.h"
#include "sentinel/control/controller_int.h"

#define CHANGE_US        2000000
#define CHANGE_RETRY_US  100000
#define COPY_TIMEOUT_US  15000000 /* without any progress */
#define PAUSE_TIMEOUT_US 5000000  /* while the slots are frozen, and clients wait */
#define BACKOFF_US       500000   /* for each failed attempt */
#define STUCK_US         30000000
#define POSTPONED_US     600000000 /* the same, while a server gives a reason for waiting */
#define PROBE_US         3000000
#define USERS_US         2500000 /* what a sentinel knows of a member's users can be a second old */
/* A sentinel that has just started looks like an older one until its first probe, which comes within a
 * second. */
#define OLDER_SENTINEL_US 2500000

enum action { ACTION_NONE, ACTION_STEP, ACTION_CONTINUE, ACTION_FAIL };

/* --- what keeps a plan from running --- */

static const struct record_sentinel *older_sentinel(const struct controller *c) {
    for (unsigned i = 0; i < c->record.sentinel_count; i++)
        if (controller_voter_state(c, c->record.sentinels[i].id, c->now_us - PROBE_US) == VOTER_UNPROVED)
            return &c->record.sentinels[i];
    return NULL;
}

static bool sentinels_can_move(const struct controller *c, struct buf *why) {
    int64_t since_us = c->migration.older_sentinel_us;
    const struct record_sentinel *s =
        since_us && c->now_us - since_us >= OLDER_SENTINEL_US ? older_sentinel(c) : NULL;
    if (s)
        buf_printf(why, "the sentinel %s:%u runs a release that cannot move slots; upgrade it first", s->host,
                   s->port);
    return s == NULL;
}

/* Every member counts, because any of them may be promoted. */
static bool group_can_move(const struct controller *c, const char *group, struct buf *why) {
    const struct watched_group *w = watch_group(c, group);
    for (unsigned i = 0; w && i < w->member_count; i++) {
        const struct observed_state *s = &w->members[i]->observed;
        if (!w->members[i]->heard || (s->guarded && s->moves == MOVE_SUPPORTED)) continue;
        const struct record_member *m = &watch_record_group(c, w)->members[i];
        buf_printf(why, "%s:%u of group '%s' ", m->host, m->port, group);
        if (!s->guarded)
            buf_append_str(why, "runs Redis, which cannot move slots with Torc; replace it first");
        else if (s->moves == MOVE_NO_CLUSTER_MODE)
            buf_append_str(why, "is not in cluster mode; restart it with 'cluster-enabled yes'");
        else
            buf_append_str(why, "runs a release that cannot move slots; upgrade it first");
        return false;
    }
    return true;
}

static bool step_can_run(const struct controller *c, const struct move_plan_step *step, struct buf *why) {
    return sentinels_can_move(c, why) && group_can_move(c, step->source, why) &&
           group_can_move(c, step->target, why);
}

/* Whether the group has a primary that acts on the record. A missing group is left to record_continue_plan.
 */
static bool is_led(const struct controller *c, const char *group) {
    const struct watched_group *w = watch_group(c, group);
    if (w == NULL) return true;
    const struct watched_member *p = watch_primary(c, w);
    return p->heard && !p->down && w->failover == NULL && p->observed.state == MEMBER_LEADING &&
           p->observed.epoch == watch_record_group(c, w)->epoch;
}

static bool is_down(const struct controller *c, const char *group) {
    const struct watched_group *w = watch_group(c, group);
    return w == NULL || watch_primary(c, w)->down;
}

/* A proxy allows only what all its shards allow, and a move's target counts from the start of the copy. So
 * a group that is about to become a shard needs the users of the others first. */
static enum users_comparison new_shard_users(const struct controller *c, const struct move_plan_step *step) {
    const struct record_group *source = record_group(&c->record, slice_of(step->source));
    const struct record_group *target = record_group(&c->record, slice_of(step->target));
    if (source == NULL || target == NULL || target->slots || c->ops->compare_users == NULL) return USERS_SAME;
    return c->ops->compare_users(c->owner, source->primary, target->primary);
}

/* --- deciding --- */

/* Why a server is putting off its part of the move, as it does for a snapshot of its own. NULL if none is. */
static const char *postponement(const struct migration *m) {
    const struct move_report *source = &m->evidence.source, *target = &m->evidence.target;
    if (source->phase == PHASE_WAITING && source->reason[0]) return source->reason;
    return target->phase == PHASE_WAITING && target->reason[0] ? target->reason : NULL;
}

static const char *timeout_reason(const struct controller *c) {
    const struct migration *m = &c->migration;
    if (c->record.move.state != MOVE_COPY) return NULL;
    if (m->frozen_us && c->now_us - m->frozen_us > PAUSE_TIMEOUT_US)
        return "the target was not ready within 5 seconds of the freeze";
    if (postponement(m)) return NULL;
    return c->now_us - m->progress_us > COPY_TIMEOUT_US ? "the copy made no progress for 15 seconds" : NULL;
}

/* With ACTION_FAIL, appends the reason. */
static enum action next_action(const struct controller *c, struct buf *reason) {
    const struct migration *m = &c->migration;
    const struct record *r = &c->record;
    if (move_is_active(&r->move)) {
        enum move_state next =
            move_sentinel_step(r, &m->evidence.source, &m->evidence.target, timeout_reason(c) != NULL);
        return next == r->move.state ? ACTION_NONE : ACTION_STEP;
    }
    const struct move_plan_step *step = m->next_step;
    if (step == NULL) return ACTION_CONTINUE;
    if (!step_can_run(c, step, reason)) return ACTION_FAIL;
    enum users_comparison users = new_shard_users(c, step);
    if (users == USERS_DIFFER && c->now_us - m->changed_us >= USERS_US) {
        const struct record_member *p = record_primary(record_group(&c->record, slice_of(step->source)));
        buf_printf(reason,
                   "'%s' lacks the users of '%s'; run 'torc-ctl user sync %s:%u' or see 'torc-ctl check'",
                   step->target, step->source, p->host, p->port);
        return ACTION_FAIL;
    }
    bool ready = is_led(c, step->source) && is_led(c, step->target) && older_sentinel(c) == NULL &&
                 users == USERS_SAME && c->now_us - m->changed_us >= (int64_t)r->plan.failures * BACKOFF_US;
    return ready ? ACTION_CONTINUE : ACTION_NONE;
}

/* --- changing the record --- */

struct plan_change {
    struct controller *controller;
    enum action action;
    char plan[PLAN_ID_LEN + 1];
    uint64_t next_move_id;
    struct move_evidence evidence;
    struct buf reason;
};

static bool apply_change(void *arg, struct record *r, struct buf *why) {
    struct plan_change *x = arg;
    uint64_t wall_ms = x->controller->migration.wall_ms;
    /* The checks of the processes were made for the step that follows this move. */
    if (strcmp(r->plan.id, x->plan) != 0 || r->move.id != x->evidence.id) return false;
    switch (x->action) {
    case ACTION_STEP: return record_step_move(r, &x->evidence, wall_ms, why);
    case ACTION_CONTINUE: return record_continue_plan(r, x->next_move_id, wall_ms, why);
    case ACTION_FAIL: return record_fail_plan(r, buf_cstr(&x->reason), wall_ms, why);
    case ACTION_NONE: break;
    }
    return false;
}

static void act(struct controller *c);

static void on_changed(void *arg, const char *why_not) {
    struct plan_change *x = arg;
    struct controller *c = x->controller;
    c->migration.changing = false;
    if (why_not) c->migration.retry_us = c->now_us + CHANGE_RETRY_US;
    buf_deinit(&x->reason);
    mem_free(x);
    act(c);
}

static void act(struct controller *c) {
    struct migration *m = &c->migration;
    if (c->destroying || m->changing ||
        (!move_plan_is_active(&c->record.plan) && !move_is_active(&c->record.move)))
        return;
    struct buf reason = {0};
    enum action action = next_action(c, &reason);
    if (action == ACTION_NONE)
        m->due_us = 0;
    else if (m->due_us == 0)
        m->due_us = c->now_us;
    if (action == ACTION_NONE || c->now_us < m->due_us + watch_stagger_us(c) || c->now_us < m->retry_us ||
        !controller_has_majority(c) || !register_is_member(c->reg)) {
        buf_deinit(&reason);
        return;
    }
    struct plan_change *x = mem_alloc(sizeof(*x));
    *x = (struct plan_change){.controller = c,
                              .action = action,
                              .next_move_id = rng_next(&c->rng) >> 1 | 1,
                              .evidence = m->evidence,
                              .reason = reason};
    x->evidence.timeout = timeout_reason(c);
    memcpy(x->plan, c->record.plan.id, sizeof(x->plan));
    m->changing = true;
    change_queue_add(c, apply_change, on_changed, x, CHANGE_US);
}

/* --- events --- */

static void emit_move(struct controller *c) {
    static const char *const names[] = {[MOVE_COPY] = "+move-start",
                                        [MOVE_MOVED] = "+move-commit",
                                        [MOVE_DONE] = "+move-end",
                                        [MOVE_ABORTED] = "-move-abort"};
    const struct move *m = &c->record.move;
    const struct move_plan *p = &c->record.plan;
    if (names[m->state] == NULL) return;
    struct buf text = {0};
    buf_printf(&text, "%s %s ", m->source, m->target);
    slot_set_print(&m->slots, ',', &text);
    if (m->state == MOVE_ABORTED && p->outcome_count)
        buf_printf(&text, " %s", p->outcomes[p->outcome_count - 1].reason);
    c->ops->event(c->owner, names[m->state], NULL, NULL, buf_cstr(&text));
    buf_deinit(&text);
}

static void emit_plan(struct controller *c) {
    static const char *const names[] = {[PLAN_RUNNING] = "+plan-start",
                                        [PLAN_DONE] = "+plan-end",
                                        [PLAN_CANCELLED] = "-plan-cancelled",
                                        [PLAN_FAILED] = "-plan-failed"};
    const struct move_plan *p = &c->record.plan;
    if (names[p->state] == NULL) return;
    struct buf text = {0};
    buf_printf(&text, "%s %llu/%u%s%s", p->id, (unsigned long long)p->slots_done, move_plan_slot_count(p),
               p->reason[0] ? " " : "", p->reason);
    c->ops->event(c->owner, names[p->state], NULL, NULL, buf_cstr(&text));
    buf_deinit(&text);
}

/* --- inputs --- */

static bool same_move(const struct record *a, const struct record *b) {
    return a->move.id == b->move.id && a->move.state == b->move.state;
}

static bool same_plan(const struct record *a, const struct record *b) {
    return a->plan.state == b->plan.state && strcmp(a->plan.id, b->plan.id) == 0;
}

bool migration_differs(const struct record *a, const struct record *b) {
    return !same_move(a, b) || !same_plan(a, b);
}

void migration_record(struct controller *c, const struct record *before) {
    struct migration *m = &c->migration;
    const struct record *r = &c->record;
    m->next_step = r->plan.state == PLAN_RUNNING ? record_next_step(r) : NULL;
    if (m->evidence.id != r->move.id) m->evidence = (struct move_evidence){.id = r->move.id};
    if (migration_differs(before, r)) {
        m->changed_us = m->progress_us = c->now_us;
        m->due_us = m->frozen_us = m->retry_us = 0;
    }
    if (before->version == 0)
        return; /* what it finds at its start is no news, and the next tick acts on it */
    if (!same_move(before, r)) emit_move(c);
    if (!same_plan(before, r)) emit_plan(c);
    act(c);
}

void controller_plan_tick(struct controller *c, uint64_t wall_ms, int64_t now_us) {
    struct migration *m = &c->migration;
    controller_enter(c, now_us);
    m->wall_ms = wall_ms;
    if (older_sentinel(c) == NULL)
        m->older_sentinel_us = 0;
    else if (m->older_sentinel_us == 0)
        m->older_sentinel_us = now_us;
    act(c);
    pins_tick(c);
    controller_leave(c);
}

void controller_move_reported(struct controller *c, const char *member_id, struct slice text,
                              int64_t now_us) {
    struct migration *m = &c->migration;
    const struct move *move = &c->record.move;
    const struct record_group *g = record_group_of(&c->record, slice_of(member_id));
    struct move_report report;
    if (g == NULL || !move_involves(move, g->name) || strcmp(g->primary, member_id) != 0 ||
        !move_report_parse(&report, text) || report.id != move->id)
        return;
    controller_enter(c, now_us);
    struct move_report *last = strcmp(g->name, move->source) == 0 ? &m->evidence.source : &m->evidence.target;
    if (report.phase != last->phase || strcmp(report.reason, last->reason) != 0 ||
        report.keys_done != last->keys_done || report.bytes_done != last->bytes_done)
        m->progress_us = now_us;
    if (report.phase == PHASE_FROZEN && m->frozen_us == 0) m->frozen_us = now_us;
    *last = report;
    act(c);
    controller_leave(c);
}

/* --- operators' requests --- */

bool controller_plan_start(const struct controller *c, struct record *r, const struct plan_request *request,
                           struct buf *why) {
    struct move_plan plan = {0};
    bool ok = record_draft_plan(r, request, &plan, why);
    for (unsigned i = 0; ok && i < plan.step_count; i++)
        ok = step_can_run(c, &plan.steps[i], why);
    if (ok) record_start_plan(r, &plan, c->migration.wall_ms);
    move_plan_deinit(&plan);
    return ok;
}

bool controller_plan_cancel(const struct controller *c, struct record *r, bool force, struct buf *why) {
    uint64_t wall_ms = c->migration.wall_ms;
    if (!force || (r->move.state != MOVE_MOVED && r->move.state != MOVE_DROP))
        return record_cancel_plan(r, "cancelled by an operator", wall_ms, why);
    if (is_down(c, r->move.source) || is_down(c, r->move.target))
        return record_abandon_move(r, is_down(c, r->move.target), wall_ms, why);
    buf_printf(why, "the primaries of '%s' and '%s' are up, so the move can finish; cancel it without force",
               r->move.source, r->move.target);
    return false;
}

struct member_request {
    struct controller *controller;
    struct buf text;
};

static bool read_destinations(const struct record *r, struct slice words, struct plan_request *request,
                              struct buf *why) {
    while (words.len) {
        struct slice member = next_word(&words), slots = next_word(&words);
        const struct record_group *g = record_group_of(r, member);
        if (g == NULL) {
            buf_printf(why, "Invalid node name: %.*s", slice_shown(member), member.ptr);
            return false;
        }
        plan_request_add(request, slice_of(g->name), slots);
    }
    return true;
}

/* Every sentinel gets the request. It applies only on top of the plan that the member saw, so only once. */
static bool apply_request(void *arg, struct record *r, struct buf *why) {
    const struct member_request *x = arg;
    const struct controller *c = x->controller;
    struct slice words = buf_slice(&x->text), verb = next_word(&words), id = next_word(&words);
    struct slice current = r->plan.id[0] ? slice_of(r->plan.id) : SLICE("-");
    if (slice_is(verb, "cancel")) return slice_eq(id, current) && controller_plan_cancel(c, r, false, why);
    if (!slice_is(verb, "start") || !record_is_id(id) || !slice_eq(next_word(&words), current) ||
        move_plan_is_active(&r->plan))
        return false;

    struct plan_request request = {0};
    memcpy(request.id, id.ptr, id.len);
    if (!read_destinations(r, words, &request, why) || !controller_plan_start(c, r, &request, why)) {
        struct move_plan refused = {.state = PLAN_RUNNING};
        memcpy(refused.id, request.id, sizeof(refused.id));
        record_start_plan(r, &refused, c->migration.wall_ms);
        record_fail_plan(r, buf_cstr(why), c->migration.wall_ms, why);
    }
    plan_request_deinit(&request);
    return true;
}

static void on_request_done(void *arg, const char *why_not) {
    struct member_request *x = arg;
    buf_deinit(&x->text);
    mem_free(x);
}

void controller_plan_requested(struct controller *c, struct slice text, int64_t now_us) {
    struct member_request *x = mem_zalloc(sizeof(*x));
    x->controller = c;
    buf_append_slice(&x->text, text);
    controller_change(c, apply_request, on_request_done, x, CHANGE_US, now_us);
}

/* --- queries --- */

const struct move_evidence *controller_move_evidence(const struct controller *c) {
    return &c->migration.evidence;
}

static void describe_side(const struct controller *c, const char *group, const struct move_report *report,
                          struct buf *out) {
    if (!is_led(c, group))
        buf_printf(out, "%s has no serving primary", group);
    else if (report == NULL || report->phase == PHASE_NONE)
        buf_printf(out, "%s is idle", group);
    else
        buf_printf(out, "%s reports '%s%s%s'", group, move_phase_name(report->phase),
                   report->reason[0] ? ": " : "", report->reason);
}

bool controller_plan_is_stuck(const struct controller *c, struct buf *why) {
    const struct migration *m = &c->migration;
    const struct move *move = &c->record.move;
    bool active = move_is_active(move);
    bool postponed = active && postponement(m) && is_led(c, move->source) && is_led(c, move->target);
    int64_t limit_us = postponed ? POSTPONED_US : STUCK_US;
    if (!move_plan_is_active(&c->record.plan) || c->now_us - m->progress_us < limit_us) return false;
    if (!active && m->next_step == NULL) {
        buf_append_str(why, "the sentinels cannot record its end");
        return true;
    }
    if (!active && is_led(c, m->next_step->source) && is_led(c, m->next_step->target) &&
        new_shard_users(c, m->next_step) == USERS_PENDING) {
        buf_printf(why, "%s has not confirmed the shared users", m->next_step->target);
        return true;
    }
    describe_side(c, active ? move->source : m->next_step->source, active ? &m->evidence.source : NULL, why);
    buf_append_str(why, ", and ");
    describe_side(c, active ? move->target : m->next_step->target, active ? &m->evidence.target : NULL, why);
    return true;
}
