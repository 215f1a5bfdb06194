/* A plan runs as a sequence of moves, each of which takes a part of one step.
 *
 *      start ─► continue ─► COPY ─► MOVED ─► DROP ─► DONE ─► continue ─► … ─► remove the group ─► done
 *                  ▲          └───► ABORTED ─► refused, or too many failures ─► failed
 *                  └───────────────────┘
 *
 * A part should be large enough that its four changes of the record do not matter, and small enough that an
 * abort wastes little and the two groups hold few keys twice. The sentinels do not know the size of a slot,
 * so they estimate it from the moves so far. */
#include "sentinel/record/moves.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/moves/move_rules.h"
#include "common/sites/sites.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/refusal.h"

#define FIRST_MOVE_SLOTS 512
#define MOVE_SLOTS_MIN   16
#define MOVE_SLOTS_MAX   8192
#define MOVE_BYTES       (256ull << 20)

/* The group's index, or SLOT_MAP_NONE. */
static uint16_t index_of(const struct record *r, const char *group) {
    const struct record_group *g = record_group(r, slice_of(group));
    return g ? (uint16_t)(g - r->groups) : SLOT_MAP_NONE;
}

/* --- requests --- */

void plan_request_add(struct plan_request *request, struct slice group, struct slice slots) {
    must(group.len <= RECORD_NAME_MAX);
    struct plan_destination d = {.slots = mem_strndup(slots.ptr, slots.len)};
    memcpy(d.group, group.ptr, group.len);
    request->destinations = mem_realloc(request->destinations, (request->count + 1) * sizeof(d));
    request->destinations[request->count++] = d;
}

void plan_request_deinit(struct plan_request *request) {
    for (unsigned i = 0; i < request->count; i++)
        mem_free(request->destinations[i].slots);
    mem_free(request->destinations);
    *request = (struct plan_request){0};
}

/* Adds one step for each present owner of the destination's slots. `taken` collects the slots of all steps.
 */
static bool draft_steps(const struct record *r, const struct plan_destination *d, struct slot_set *taken,
                        struct move_plan *plan, struct buf *why) {
    uint16_t target = index_of(r, d->group);
    struct slot_set slots;
    if (target == SLOT_MAP_NONE) return fail(why, "there is no group '%s'", d->group);
    if (d->slots[0] == '\0' || !slot_set_parse(&slots, slice_of(d->slots)))
        return fail(why, "'%.64s' is not a list of slots such as 0-5460,9000", d->slots);
    SLOT_SET_FOR(slot, &slots) {
        if (slot_set_has(taken, slot)) return fail(why, "slot %u is named twice", slot);
        if (r->owner[slot] == target)
            return fail(why, "slot %u belongs to group '%s' already", slot, d->group);
        if (r->owner[slot] == SLOT_MAP_NONE)
            return fail(why, "slot %u has no owner to move it from; assign it with 'torc-ctl slots'", slot);
        if (!sites_may_own_slot(r, slot, &r->groups[target], why)) return false;
        slot_set_add(taken, slot);
    }
    SLOT_SET_FOR(first, &slots) {
        struct slot_set part = {0};
        SLOT_SET_FOR(slot, &slots) {
            if (r->owner[slot] != r->owner[first]) continue;
            slot_set_add(&part, slot);
            slot_set_remove(&slots, slot);
        }
        if (plan->step_count == PLAN_STEPS_MAX)
            return fail(why, "a plan has at most %d steps", PLAN_STEPS_MAX);
        move_plan_add_step(plan, r->groups[r->owner[first]].name, d->group, &part);
    }
    return true;
}

static bool check_removal(const struct record *r, const struct move_plan *plan, const struct slot_set *taken,
                          struct buf *why) {
    uint16_t group = index_of(r, plan->remove);
    if (group == SLOT_MAP_NONE) return fail(why, "there is no group '%s'", plan->remove);
    for (unsigned i = 0; i < plan->step_count; i++)
        if (strcmp(plan->steps[i].target, plan->remove) == 0)
            return fail(why, "group '%s' cannot both receive slots and be removed", plan->remove);
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (r->owner[slot] == group && !slot_set_has(taken, slot))
            return fail(why, "group '%s' cannot be removed, because it would still own slot %u", plan->remove,
                        slot);
    return true;
}

bool record_draft_plan(const struct record *r, const struct plan_request *request, struct move_plan *plan,
                       struct buf *why) {
    struct slot_set taken = {0};
    if (move_plan_is_active(&r->plan) || move_is_active(&r->move))
        return fail(why, "slots are being moved already; wait for that, or stop it with 'torc-ctl cancel'");
    if (pin_change_is_active(&r->pin_change)) return fail(why, "a pin is being changed; wait for that");
    if (request->count == 0 && request->remove[0] == '\0') return fail(why, "the plan is empty");
    if (r->owner == NULL)
        return fail(
            why,
            "no group owns slots yet. Run 'torc-ctl slots %s 0-%d', then restart its servers one by one "
            "with 'cluster-enabled yes'",
            r->group_count ? r->groups[0].name : "GROUP", SLOTS_COUNT - 1);
    *plan = (struct move_plan){.state = PLAN_RUNNING, .bytes_per_second = request->bytes_per_second};
    memcpy(plan->id, request->id, sizeof(plan->id));
    memcpy(plan->remove, request->remove, sizeof(plan->remove));
    for (unsigned i = 0; i < request->count; i++)
        if (!draft_steps(r, &request->destinations[i], &taken, plan, why)) return false;
    return plan->remove[0] == '\0' || check_removal(r, plan, &taken, why);
}

/* --- the plan --- */

void record_start_plan(struct record *r, struct move_plan *plan, uint64_t wall_ms) {
    must(!move_plan_is_active(&r->plan) && plan->state == PLAN_RUNNING);
    move_plan_deinit(&r->plan);
    r->plan = *plan;
    r->plan.started_ms = wall_ms;
    *plan = (struct move_plan){0};
    r->version++;
}

/* A NULL `reason` keeps the one that the plan has. */
static void end_plan(struct move_plan *p, enum move_plan_state state, const char *reason, uint64_t wall_ms) {
    p->state = state;
    p->ended_ms = wall_ms > p->started_ms ? wall_ms : p->started_ms;
    if (reason) move_plan_set_reason(p, reason);
}

/* Call it after the record's version has been raised. */
static void enter_state(struct record *r, enum move_state state) {
    r->move.state = state;
    r->move.version = r->version;
}

static void abort_move(struct record *r, const char *reason) {
    enter_state(r, MOVE_ABORTED);
    move_plan_add_outcome(&r->plan, &r->move, 0, 0, reason);
}

static void cancel(struct record *r, const char *reason, uint64_t wall_ms) {
    if (move_is_active(&r->move) && rule_may_abort(&r->move)) abort_move(r, reason);
    move_plan_set_reason(&r->plan, reason);
    if (move_is_active(&r->move))
        r->plan.state = PLAN_CANCELLING;
    else
        end_plan(&r->plan, PLAN_CANCELLED, NULL, wall_ms);
}

bool record_cancel_plan(struct record *r, const char *reason, uint64_t wall_ms, struct buf *why) {
    if (r->plan.state != PLAN_RUNNING) return fail(why, "no plan is running");
    r->version++;
    cancel(r, reason, wall_ms);
    return true;
}

bool record_fail_plan(struct record *r, const char *reason, uint64_t wall_ms, struct buf *why) {
    if (r->plan.state != PLAN_RUNNING || move_is_active(&r->move))
        return fail(why, "the plan changed meanwhile");
    r->version++;
    end_plan(&r->plan, PLAN_FAILED, reason, wall_ms);
    return true;
}

bool record_abandon_move(struct record *r, bool target_is_gone, uint64_t wall_ms, struct buf *why) {
    struct move *m = &r->move;
    if (m->state != MOVE_MOVED && m->state != MOVE_DROP) return fail(why, "the move changed meanwhile");
    bool returns = target_is_gone && m->state == MOVE_MOVED;
    if (returns) {
        SLOT_SET_FOR(slot, &m->slots) record_set_owner(r, slot, index_of(r, m->source));
        r->plan.slots_done -= slot_set_count(&m->slots);
    }
    r->version++;
    if (returns)
        abort_move(r, "the target was given up, and the slots returned");
    else
        enter_state(r, MOVE_DONE);
    end_plan(&r->plan, PLAN_CANCELLED, "cancelled by force", wall_ms);
    return true;
}

void record_rebuild_plan(struct record *r, bool resume) {
    static const char reason[] = "the sentinels rebuilt their register";
    if (r->move.state == MOVE_COPY) abort_move(r, reason);
    if (!resume && r->plan.state == PLAN_RUNNING) cancel(r, reason, 0);
}

/* --- moves --- */

void record_step_remainder(const struct record *r, const struct move_plan_step *step, struct slot_set *out) {
    uint16_t source = index_of(r, step->source);
    slot_set_parse(out, slice_of(step->slots));
    SLOT_SET_FOR(slot, out) {
        if (source == SLOT_MAP_NONE || r->owner == NULL || r->owner[slot] != source)
            slot_set_remove(out, slot);
    }
}

const struct move_plan_step *record_next_step(const struct record *r) {
    struct slot_set left;
    for (unsigned i = 0; i < r->plan.step_count; i++) {
        record_step_remainder(r, &r->plan.steps[i], &left);
        if (slot_set_next(&left, 0) < SLOTS_COUNT) return &r->plan.steps[i];
    }
    return NULL;
}

static unsigned slots_per_move(const struct move_plan *p) {
    if (p->slots_done == 0) return FIRST_MOVE_SLOTS;
    uint64_t slots = MOVE_BYTES / (p->bytes_done / p->slots_done + 1);
    return slots < MOVE_SLOTS_MIN   ? MOVE_SLOTS_MIN
           : slots > MOVE_SLOTS_MAX ? MOVE_SLOTS_MAX
                                    : (unsigned)slots;
}

static bool start_move(struct record *r, const struct move_plan_step *step, uint64_t id, uint64_t wall_ms,
                       struct buf *why) {
    const struct record_group *source = record_group(r, slice_of(step->source)),
                              *target = record_group(r, slice_of(step->target));
    if (target == NULL) return record_fail_plan(r, "the target group was removed", wall_ms, why);
    struct move m = {.id = id,
                     .source_epoch = source->epoch,
                     .target_epoch = target->epoch,
                     .bytes_per_second = r->plan.bytes_per_second};
    memcpy(m.source, source->name, sizeof(m.source));
    memcpy(m.target, target->name, sizeof(m.target));
    record_step_remainder(r, step, &m.slots);
    unsigned count = 0, limit = slots_per_move(&r->plan);
    SLOT_SET_FOR(slot, &m.slots) {
        if (count++ >= limit)
            slot_set_remove(&m.slots, slot);
        else if (r->releaser && r->releaser[slot] != SLOT_MAP_NONE)
            return fail(why, "slot %u has not been released by its former owner", slot);
    }
    r->move = m;
    r->version++;
    enter_state(r, MOVE_COPY);
    return true;
}

bool record_continue_plan(struct record *r, uint64_t move_id, uint64_t wall_ms, struct buf *why) {
    struct move_plan *p = &r->plan;
    if (!move_plan_is_active(p) || move_is_active(&r->move)) return fail(why, "the plan changed meanwhile");
    const struct move_plan_step *step = p->state == PLAN_RUNNING ? record_next_step(r) : NULL;
    if (step) return start_move(r, step, move_id, wall_ms, why);

    r->version++;
    end_plan(p, p->state == PLAN_RUNNING ? PLAN_DONE : PLAN_CANCELLED, NULL, wall_ms);
    if (p->state != PLAN_DONE || index_of(r, p->remove) == SLOT_MAP_NONE) return true;
    struct buf refusal = {0};
    if (!record_remove_group(r, p->remove, &refusal)) end_plan(p, PLAN_FAILED, buf_cstr(&refusal), wall_ms);
    buf_deinit(&refusal);
    return true;
}

static bool reports(const struct move *m, const struct move_report *report, enum move_phase phase) {
    return report->id == m->id && report->phase == phase;
}

/* The source's freeze has released the slots, so they get no `releasing` line. */
static void commit_move(struct record *r, const struct move_evidence *e) {
    struct move *m = &r->move;
    uint16_t source = index_of(r, m->source), target = index_of(r, m->target);
    unsigned count = slot_set_count(&m->slots);
    SLOT_SET_FOR(slot, &m->slots) r->owner[slot] = target;
    r->groups[source].slots -= count;
    r->groups[target].slots += count;
    record_note_version(&r->groups[source], RECORD_LAST_EXPORT, m->version);
    enter_state(r, MOVE_MOVED);
    r->move_stamp_s = e->source.clock_s > e->target.clock_s ? e->source.clock_s : e->target.clock_s;

    const struct move_report *copied = reports(m, &e->source, PHASE_FROZEN) ? &e->source : &e->target;
    move_plan_add_outcome(&r->plan, m, copied->keys_done, copied->bytes_done, "");
    r->plan.slots_done += count;
    r->plan.keys_done += copied->keys_done;
    r->plan.bytes_done += copied->bytes_done;
    r->plan.failures = 0;
}

/* The group of the move that has failed over or restarted since COPY, or NULL. */
static const char *changed_group(const struct record *r) {
    const struct record_group *source = record_group(r, slice_of(r->move.source)),
                              *target = record_group(r, slice_of(r->move.target));
    if (source == NULL || source->epoch != r->move.source_epoch) return r->move.source;
    return target == NULL || target->epoch != r->move.target_epoch ? r->move.target : NULL;
}

/* Aborts the move, and ends the plan if another attempt is unlikely to do better. */
static void give_up_move(struct record *r, const struct move_evidence *e, uint64_t wall_ms) {
    const struct move *m = &r->move;
    const char *changed = changed_group(r);
    bool refused = reports(m, &e->source, PHASE_REFUSED) || reports(m, &e->target, PHASE_REFUSED);
    enum move_phase phase = refused ? PHASE_REFUSED : PHASE_FAILED;
    struct buf reason = {0};
    if (changed)
        buf_printf(&reason, "group '%s' failed over or restarted", changed);
    else if (reports(m, &e->target, phase))
        buf_printf(&reason, "%s: %s", m->target, e->target.reason);
    else if (reports(m, &e->source, phase))
        buf_printf(&reason, "%s: %s", m->source, e->source.reason);
    else
        buf_append_str(&reason, e->timeout ? e->timeout : "the slots changed their owner");
    abort_move(r, buf_cstr(&reason));
    if (!changed && (refused || ++r->plan.failures >= PLAN_FAILURES_MAX))
        end_plan(&r->plan, PLAN_FAILED, buf_cstr(&reason), wall_ms);
    else
        r->plan.retries++;
    buf_deinit(&reason);
}

/* Only a sentinel of an older release, which knows no moves, can reassign the slots during a copy. */
static bool source_owns_slots(const struct record *r) {
    uint16_t source = index_of(r, r->move.source);
    SLOT_SET_FOR(slot, &r->move.slots) {
        if (r->owner == NULL || r->owner[slot] != source) return false;
    }
    return true;
}

bool record_step_move(struct record *r, const struct move_evidence *e, uint64_t wall_ms, struct buf *why) {
    if (r->move.id != e->id) return fail(why, "the move changed meanwhile");
    bool give_up = e->timeout || (r->move.state == MOVE_COPY && !source_owns_slots(r));
    enum move_state next = move_sentinel_step(r, &e->source, &e->target, give_up);
    if (next == r->move.state) return fail(why, "the move changed meanwhile");
    r->version++;
    if (next == MOVE_MOVED)
        commit_move(r, e);
    else if (next == MOVE_ABORTED)
        give_up_move(r, e, wall_ms);
    else
        enter_state(r, next);
    return true;
}
