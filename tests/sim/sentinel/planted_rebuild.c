/* Planted bugs in the rules of a rebuild, for sentinels and servers (see planted.h). */
#include "common/failover/server_rules.h"
#include "sentinel/failover/rules.h"
#include "sentinel/rebuild/rules.h"
#include "tests/sim/sentinel/planted.h"

PLANTED_RULE(bool, rule_may_promise, (struct generation promised, struct generation asked), (promised, asked),
             PLANT_ANY_GENERATION, true)
PLANTED_RULE(bool, rule_obeys, (struct generation promised, struct generation sender), (promised, sender),
             PLANT_OBEYS_LOWER, true)
PLANTED_RULE(bool, rule_same_generation, (struct generation primary, struct generation replica),
             (primary, replica), PLANT_LINKS_ACROSS, true)
PLANTED_RULE(bool, rule_names_replica, (const struct record_group *g, const char *id), (g, id),
             PLANT_LINKS_UNNAMED, true)
PLANTED_RULE(bool, rule_record_confirmed, (unsigned confirmations, unsigned sentinels),
             (confirmations, sentinels), PLANT_LINKS_UNCONFIRMED, true)
PLANTED_RULE(bool, rule_record_wins, (const struct record *a, const struct record *b), (a, b),
             PLANT_OLDER_RECORD, record_compare(a, b) < 0)
PLANTED_RULE(bool, rule_speaks_for, (const struct rebuild_report *report, const struct record_member *m),
             (report, m), PLANT_EMPTY_COUNTS, true)
PLANTED_RULE(bool, rule_all_promised, (unsigned promised, unsigned named), (promised, named),
             PLANT_SOME_PROMISED, 2 * promised >= named)
PLANTED_RULE(uint64_t, rule_rebuilt_epoch, (uint64_t epoch, uint64_t fence), (epoch, fence),
             PLANT_EPOCH_RESTARTS, 1)
PLANTED_RULE(const char *, rule_rebuilt_run, (const struct record_group *g), (g), PLANT_PRIMARY_CONTINUES,
             g->run)
PLANTED_RULE(bool, rule_awaits_all, (const struct record_group *g), (g), PLANT_QUORUM_AFTER_REBUILD, false)
