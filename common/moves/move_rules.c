/* The rules that move_rules.h explains, in their own file so that the simulation can wrap them. */
#include "common/moves/move_rules.h"

bool rule_move_is_stored(const struct move *m, uint64_t stored_version) {
    return stored_version >= m->version;
}

bool rule_stays_frozen(const struct move *m, uint64_t frozen_id) {
    return m->id == frozen_id && m->state == MOVE_COPY;
}

bool rule_copy_is_complete(uint64_t offset, uint64_t final_offset, bool same_digest) {
    return offset == final_offset && same_digest;
}

bool rule_target_may_report(bool replicated) {
    return replicated;
}

bool rule_move_epochs_hold(const struct move *m, uint64_t source_epoch, uint64_t target_epoch) {
    return m->source_epoch == source_epoch && m->target_epoch == target_epoch;
}

bool rule_may_abort(const struct move *m) {
    return m->state == MOVE_COPY;
}

bool rule_report_counts(const struct move *m, const struct move_report *report, uint64_t epoch) {
    return report->id == m->id && report->epoch == epoch;
}

bool rule_may_go_live(const struct move *m, uint64_t copy_id, bool complete) {
    return copy_id == m->id && complete;
}

bool rule_is_live(const struct move *m, uint64_t live_id) {
    return live_id == m->id;
}

bool rule_may_drop(const struct move *m) {
    return m->state == MOVE_DROP;
}
