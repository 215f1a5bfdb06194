/* Planted bugs in the rules for moving the keys of a pin (see planted.h). */
#include "common/moves/pin_rules.h"
#include "tests/sim/sentinel/planted.h"

PLANTED_RULE(bool, rule_pin_holds, (const struct pin_change *c, bool is_live), (c, is_live),
             PLANT_PIN_RELEASES_EARLY, c->stage == PIN_STAGE_COPY)
PLANTED_RULE(bool, rule_pin_may_begin, (bool has_locks), (has_locks), PLANT_PIN_IGNORES_LOCKS, true)
PLANTED_RULE(bool, rule_pin_has_copy, (const struct pin_change *c, const struct pin_mark *mark), (c, mark),
             PLANT_PIN_PARTIAL_COPY, mark->id == c->id && (mark->complete || c->stage == PIN_STAGE_SWITCH))
PLANTED_RULE(bool, rule_pin_is_stored, (const struct pin_change *c, uint64_t version), (c, version),
             PLANT_PIN_ACTS_UNSTORED, true)
PLANTED_RULE(bool, rule_pin_may_report, (bool is_safe), (is_safe), PLANT_PIN_EARLY_REPORT, true)
PLANTED_RULE(bool, rule_pin_report_counts,
             (const struct pin_change *c, const struct pin_report *report, uint64_t epoch),
             (c, report, epoch), PLANT_PIN_ANY_REPORT, true)
PLANTED_RULE(bool, rule_pin_layout_holds, (const struct pin_change *c, uint64_t layout), (c, layout),
             PLANT_PIN_ANY_LAYOUT, true)
PLANTED_RULE(bool, rule_pin_may_abort, (const struct pin_change *c), (c), PLANT_PIN_LATE_ABORT,
             c->stage != PIN_STAGE_NONE)
PLANTED_RULE(bool, rule_pin_may_end, (unsigned live, unsigned groups), (live, groups), PLANT_PIN_EARLY_END,
             live > 0)
PLANTED_RULE(bool, rule_pin_may_drop, (const struct pin_change *c, uint64_t version), (c, version),
             PLANT_PIN_EARLY_DROP, true)
