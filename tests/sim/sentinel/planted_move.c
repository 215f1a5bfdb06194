/* Planted bugs in the rules of a slot move (see planted.h). */
#include "common/moves/move_rules.h"
#include "tests/sim/sentinel/planted.h"

PLANTED_RULE(bool, rule_move_is_stored, (const struct move *m, uint64_t version), (m, version),
             PLANT_ACTS_UNSTORED, true)
PLANTED_RULE(bool, rule_stays_frozen, (const struct move *m, uint64_t id), (m, id), PLANT_THAWS_EARLY, false)
PLANTED_RULE(bool, rule_copy_is_complete, (uint64_t offset, uint64_t final, bool same_digest),
             (offset, final, same_digest || planted == PLANT_ANY_DIGEST), PLANT_ANY_OFFSET, true)
PLANTED_RULE(bool, rule_target_may_report, (bool replicated), (replicated), PLANT_EARLY_REPORT, true)
PLANTED_RULE(bool, rule_move_epochs_hold, (const struct move *m, uint64_t source, uint64_t target),
             (m, source, target), PLANT_ANY_EPOCHS, true)
PLANTED_RULE(bool, rule_may_abort, (const struct move *m), (m), PLANT_LATE_ABORT, true)
PLANTED_RULE(bool, rule_report_counts,
             (const struct move *m, const struct move_report *report, uint64_t epoch), (m, report, epoch),
             PLANT_STALE_REPORT, report->id == m->id)
PLANTED_RULE(bool, rule_may_go_live, (const struct move *m, uint64_t id, bool complete), (m, id, complete),
             PLANT_PARTIAL_COPY, id == m->id)
PLANTED_RULE(bool, rule_is_live, (const struct move *m, uint64_t id), (m, id), PLANT_FETCHES_TWICE, false)
PLANTED_RULE(bool, rule_may_drop, (const struct move *m), (m), PLANT_EARLY_DROP, true)
