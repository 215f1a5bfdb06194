/* The rules that pin_rules.h explains, in their own file so that the simulation can wrap them. */
#include "common/moves/pin_rules.h"

bool rule_pin_holds(const struct pin_change *c, bool is_live) {
    return c->stage == PIN_STAGE_COPY || (c->stage == PIN_STAGE_SWITCH && !is_live);
}

bool rule_pin_may_begin(bool has_locks) {
    return !has_locks;
}

bool rule_pin_has_copy(const struct pin_change *c, const struct pin_mark *mark) {
    return mark->id == c->id && mark->complete;
}

bool rule_pin_is_stored(const struct pin_change *c, uint64_t stored_version) {
    return stored_version >= c->version;
}

bool rule_pin_may_report(bool is_safe) {
    return is_safe;
}

bool rule_pin_report_counts(const struct pin_change *c, const struct pin_report *report, uint64_t epoch) {
    return report->id == c->id && epoch && report->epoch == epoch;
}

bool rule_pin_layout_holds(const struct pin_change *c, uint64_t layout) {
    return c->layout == layout;
}

bool rule_pin_may_abort(const struct pin_change *c) {
    return c->stage == PIN_STAGE_COPY;
}

bool rule_pin_may_end(unsigned live, unsigned groups) {
    return live == groups;
}

bool rule_pin_may_drop(const struct pin_change *c, uint64_t stored_version) {
    return stored_version >= c->version;
}
