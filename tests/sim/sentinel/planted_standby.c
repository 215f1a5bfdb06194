/* Planted bugs in the rules for a standby site (see planted.h). */
#include "common/sites/sites.h"
#include "sentinel/failover/rules.h"
#include "sentinel/rebuild/rules.h"
#include "sentinel/record/rules.h"
#include "tests/sim/sentinel/planted.h"

PLANTED_RULE(bool, rule_takes_part, (bool is_standby), (is_standby), PLANT_STANDBY_ELECTS, true)
PLANTED_RULE(bool, rule_may_cross, (const struct record *r, const struct record_group *g, uint64_t version),
             (r, g, version), PLANT_EARLY_CROSSING, sites_is_standby(r, record_primary(g)->site))
PLANTED_RULE(bool, rule_site_has_stream, (unsigned copies, unsigned acks), (copies, acks),
             PLANT_LONE_CROSSING, copies > 0)
PLANTED_RULE(bool, rule_may_rebuild_at, (const struct record *r, const char *site), (r, site),
             PLANT_STANDBY_REBUILDS, true)
PLANTED_RULE(uint64_t, rule_takeover_counter, (uint64_t counter), (counter), PLANT_NEXT_GENERATION,
             counter + 1)
PLANTED_RULE(uint64_t, rule_takeover_epoch, (uint64_t epoch, uint64_t steps), (epoch, steps),
             PLANT_NEXT_EPOCH, epoch)
PLANTED_RULE(bool, rule_replicas_start_away, (const struct record *r, const struct record_group *g), (r, g),
             PLANT_LAGGARDS_COUNT, false)
PLANTED_RULE(bool, rule_asks_for_takeover, (bool has_survivor), (has_survivor), PLANT_ELECTS_UNASKED, false)
PLANTED_RULE(bool, rule_proves_site_data, (unsigned quorum, bool primary, bool survivor),
             (quorum, primary, survivor), PLANT_TRUSTS_OLD_REPLICA, true)
PLANTED_RULE(uint64_t, rule_unheard_counter, (uint64_t counter), (counter), PLANT_WEAK_OVERRULE, counter)

bool __real_rule_spares_standby(enum standby_data data);
bool __wrap_rule_spares_standby(enum standby_data data);
bool __wrap_rule_spares_standby(enum standby_data data) {
    return planted == (data == STANDBY_HAS_MORE ? PLANT_ROLLS_STANDBY_BACK : PLANT_SKIPS_SILENT_STANDBY) ||
           __real_rule_spares_standby(data);
}

bool __real_rule_may_be_absent(const struct record *r, const struct record_member *m, struct generation next);
bool __wrap_rule_may_be_absent(const struct record *r, const struct record_member *m, struct generation next);
bool __wrap_rule_may_be_absent(const struct record *r, const struct record_member *m,
                               struct generation next) {
    if (planted == PLANT_ANY_MARK_ABSENT) return m->standby;
    return __real_rule_may_be_absent(r, m, planted == PLANT_OUTRANKS_TAKEOVER ? r->generation : next);
}
