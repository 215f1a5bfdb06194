/* The three step functions (move.h). A step decides nothing that affects safety by itself: it asks the rules
 * in move_rules.h. */
#include "common/moves/move.h"
#include "common/moves/move_rules.h"

#define NO_GROUP UINT64_MAX

static uint64_t epoch_of(const struct record *r, const char *group) {
    const struct record_group *g = record_group(r, slice_of(group));
    return g ? g->epoch : NO_GROUP;
}

static bool has_original_epochs(const struct record *r) {
    return rule_move_epochs_hold(&r->move, epoch_of(r, r->move.source), epoch_of(r, r->move.target));
}

struct move_source_step move_source_step(const struct record *r, const struct record_group *self,
                                         const struct move_source_input *in) {
    const struct move *m = &r->move;
    bool stored = rule_move_is_stored(m, in->stored_version);
    struct move_source_step step = {0};
    if (!stored || rule_stays_frozen(m, in->frozen_id)) step.frozen_id = in->frozen_id;
    if (!move_is_active(m) || strcmp(m->source, self->name) != 0) return step;

    step.phase = PHASE_WAITING;
    if (m->state == MOVE_COPY) {
        step.may_send = stored && has_original_epochs(r);
        if (step.may_send && in->sending) step.phase = PHASE_COPYING;
        if (step.may_send && in->sending && in->caught_up) step.frozen_id = m->id;
        if (step.frozen_id == m->id) step.phase = PHASE_FROZEN;
    } else if (stored && rule_may_drop(m)) {
        step.drop = in->has_keys;
        step.phase = !in->has_keys && in->replicated ? PHASE_CLEAN : PHASE_DROPPING;
    } else {
        /* The keys no longer change, so a copy that is fetched now is complete without a freeze. */
        step.keep = true;
        step.may_send = m->state == MOVE_MOVED && epoch_of(r, m->target) != NO_GROUP;
        if (step.may_send && in->sending) step.phase = PHASE_COPYING;
    }
    return step;
}

/* The target of a move in COPY or MOVED whose copy is not live yet. */
static struct move_target_step fill_copy(const struct record *r, const struct move_target_input *in) {
    const struct move *m = &r->move;
    struct move_target_step step = {.hold = m->state == MOVE_MOVED, .phase = PHASE_WAITING};
    if (!rule_move_is_stored(m, in->stored_version)) return step;
    if (m->state == MOVE_COPY && !has_original_epochs(r)) return step;

    if (rule_may_go_live(m, in->copy_id, in->complete)) {
        /* The source and the proxies may learn of MOVED first. A redirection would send their clients back.
         */
        step.hold = true;
        if (m->state == MOVE_MOVED)
            step.action = TARGET_GO_LIVE;
        else
            step.phase = rule_target_may_report(in->replicated) ? PHASE_READY : PHASE_COPYING;
    } else if (in->copy_id && (in->copy_id != m->id || !in->fetching)) {
        step.action = TARGET_DISCARD;
    } else if (epoch_of(r, m->source) != NO_GROUP) {
        step.action = in->fetching ? TARGET_WAIT : TARGET_FETCH;
        step.phase = PHASE_COPYING;
    }
    return step;
}

struct move_target_step move_target_step(const struct record *r, const struct record_group *self,
                                         const struct move_target_input *in) {
    const struct move *m = &r->move;
    bool is_target = m->state != MOVE_NONE && strcmp(m->target, self->name) == 0;
    bool awaited = is_target && (m->state == MOVE_COPY || m->state == MOVE_MOVED);
    struct move_target_step step = {0};
    if (awaited && !rule_is_live(m, in->live_id)) return fill_copy(r, in);
    if (awaited) step.phase = rule_target_may_report(in->replicated) ? PHASE_LIVE : PHASE_WAITING;

    /* Without `acks`, a replica that missed the marker can be promoted after the source has dropped the keys.
     */
    bool owns = is_target && (m->state == MOVE_DROP || m->state == MOVE_DONE);
    if (owns && !rule_is_live(m, in->live_id) && rule_may_go_live(m, in->copy_id, in->complete))
        return (struct move_target_step){.action = TARGET_GO_LIVE, .hold = true};
    if ((in->copy_id || in->fetching) && rule_move_is_stored(m, in->stored_version))
        step.action = TARGET_DISCARD;
    return step;
}

enum move_state move_sentinel_step(const struct record *r, const struct move_report *source,
                                   const struct move_report *target, bool give_up) {
    const struct move *m = &r->move;
    if (!move_is_active(m)) return m->state;
    enum move_phase from = rule_report_counts(m, source, epoch_of(r, m->source)) ? source->phase : PHASE_NONE;
    enum move_phase to = rule_report_counts(m, target, epoch_of(r, m->target)) ? target->phase : PHASE_NONE;
    bool failed = from == PHASE_FAILED || from == PHASE_REFUSED || to == PHASE_FAILED || to == PHASE_REFUSED;

    if (rule_may_abort(m) && (give_up || failed || !has_original_epochs(r))) return MOVE_ABORTED;
    bool has_clocks = target->clock_s == 0 || from == PHASE_FROZEN; /* for the move's stamp */
    if (m->state == MOVE_COPY && to == PHASE_READY && has_clocks && has_original_epochs(r)) return MOVE_MOVED;
    if (m->state == MOVE_MOVED && to == PHASE_LIVE) return MOVE_DROP;
    if (m->state == MOVE_DROP && from == PHASE_CLEAN) return MOVE_DONE;
    return m->state;
}
