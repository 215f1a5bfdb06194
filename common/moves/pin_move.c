/* See pin_move.h. Every decision that safety depends on is a rule of pin_rules.h. */
#include "common/moves/pin_move.h"
#include "common/moves/pin_rules.h"

struct pin_step pin_primary_step(const struct pin_change *c, const struct pin_input *in) {
    bool is_active = c->stage != PIN_STAGE_NONE, has_copy = rule_pin_has_copy(c, &in->mark);
    bool is_live = c->stage == PIN_STAGE_SWITCH && has_copy && in->has_new_pins;
    struct pin_step step = {
        .hold = rule_pin_holds(c, is_live), .needs_old_pins = is_active && !is_live, .verdict = PIN_COPYING};
    if (in->mark.id && (in->mark.id != c->id || !is_active)) {
        if (rule_pin_may_drop(c, in->stored_version)) step.action = PIN_ACTION_CLEAN;
        return step;
    }
    if (!is_active) return step;
    if (in->mark.id != c->id) {
        if (rule_pin_may_begin(in->has_locks)) step.action = PIN_ACTION_BEGIN;
        return step;
    }
    step.may_send = true;
    if (!has_copy)
        step.action = PIN_ACTION_FETCH;
    else if (c->stage == PIN_STAGE_SWITCH && !is_live)
        step.action = rule_pin_is_stored(c, in->stored_version) ? PIN_ACTION_SWITCH : PIN_ACTION_NONE;
    else if (rule_pin_may_report(in->is_safe))
        step.verdict = is_live ? PIN_LIVE : PIN_COPIED;
    return step;
}

void pin_evidence_add(struct pin_evidence *e, const struct pin_change *c, const struct pin_report *report,
                      uint64_t epoch) {
    e->groups++;
    if (!rule_pin_report_counts(c, report, epoch)) return;
    e->copied += report->verdict == PIN_COPIED;
    e->live += report->verdict == PIN_LIVE;
}

bool pin_sentinel_step(struct pin_change *c, const struct pin_evidence *e, uint64_t version) {
    bool is_copying = c->stage == PIN_STAGE_COPY, same_layout = rule_pin_layout_holds(c, e->layout);
    if (is_copying && same_layout && e->copied == e->groups) {
        c->state = PIN_CHANGE_DONE;
        c->stage = PIN_STAGE_SWITCH;
    } else if (rule_pin_may_abort(c) && (e->give_up || !same_layout)) {
        c->state = PIN_CHANGE_REFUSED;
        c->stage = PIN_STAGE_NONE;
    } else if (c->stage == PIN_STAGE_SWITCH && rule_pin_may_end(e->live, e->groups)) {
        c->stage = PIN_STAGE_NONE;
    } else {
        return false;
    }
    c->version = version;
    return true;
}
