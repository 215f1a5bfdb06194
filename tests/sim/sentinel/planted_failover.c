/* See planted.h: the rules of failovers, and of the record that they end in. */
#include "sentinel/failover/rules.h"
#include "sentinel/record/rules.h"
#include "tests/sim/sentinel/planted.h"

bool __real_rule_renews(uint64_t refused, uint64_t epoch);
bool __wrap_rule_renews(uint64_t refused, uint64_t epoch);
bool __wrap_rule_renews(uint64_t refused, uint64_t epoch) {
    return planted == PLANT_RENEWS_REFUSED || __real_rule_renews(refused, epoch);
}

bool __real_rule_majority_fenced(unsigned refused, unsigned sentinels);
bool __wrap_rule_majority_fenced(unsigned refused, unsigned sentinels);
bool __wrap_rule_majority_fenced(unsigned refused, unsigned sentinels) {
    return (planted == PLANT_FEW_SENTINELS && refused) || __real_rule_majority_fenced(refused, sentinels);
}

int64_t __real_rule_last_renewal(int64_t told_us, int64_t in_force_since_us);
int64_t __wrap_rule_last_renewal(int64_t told_us, int64_t in_force_since_us);
int64_t __wrap_rule_last_renewal(int64_t told_us, int64_t in_force_since_us) {
    return planted == PLANT_NEW_RULERS ? told_us : __real_rule_last_renewal(told_us, in_force_since_us);
}

bool __real_rule_lease_is_over(int64_t ends_us, int64_t now_us);
bool __wrap_rule_lease_is_over(int64_t ends_us, int64_t now_us);
bool __wrap_rule_lease_is_over(int64_t ends_us, int64_t now_us) {
    return planted == PLANT_SHORT_LEASE || __real_rule_lease_is_over(ends_us, now_us);
}

bool __real_rule_enough_reported(unsigned told, unsigned needed);
bool __wrap_rule_enough_reported(unsigned told, unsigned needed);
bool __wrap_rule_enough_reported(unsigned told, unsigned needed) {
    return (planted == PLANT_FEW_REPLICAS && told) || __real_rule_enough_reported(told, needed);
}

int __real_rule_compare(const struct member_position *a, const struct member_position *b);
int __wrap_rule_compare(const struct member_position *a, const struct member_position *b);
int __wrap_rule_compare(const struct member_position *a, const struct member_position *b) {
    if (planted == PLANT_OFFSET_FIRST) return (a->offset > b->offset) - (a->offset < b->offset);
    return __real_rule_compare(a, b);
}

bool __real_rule_may_confirm(const struct observed_state *primary, uint64_t epoch);
bool __wrap_rule_may_confirm(const struct observed_state *primary, uint64_t epoch);
bool __wrap_rule_may_confirm(const struct observed_state *primary, uint64_t epoch) {
    return (planted == PLANT_BROKEN_PRIMARY && primary->state != MEMBER_SILENT) ||
           __real_rule_may_confirm(primary, epoch);
}

bool __real_rule_still_applies(const struct record *r, const struct record_group *g,
                               const struct record_promotion *p);
bool __wrap_rule_still_applies(const struct record *r, const struct record_group *g,
                               const struct record_promotion *p);
bool __wrap_rule_still_applies(const struct record *r, const struct record_group *g,
                               const struct record_promotion *p) {
    return planted == PLANT_OTHER_GROUP || __real_rule_still_applies(r, g, p);
}

bool __real_rule_may_commit_pending(const struct record_group *g, uint64_t epoch, uint64_t version);
bool __wrap_rule_may_commit_pending(const struct record_group *g, uint64_t epoch, uint64_t version);
bool __wrap_rule_may_commit_pending(const struct record_group *g, uint64_t epoch, uint64_t version) {
    return planted == PLANT_EARLY_RULES || __real_rule_may_commit_pending(g, epoch, version);
}

bool __real_rule_knows_stream_end(const struct member_position *primary, const char *led_by);
bool __wrap_rule_knows_stream_end(const struct member_position *primary, const char *led_by);
bool __wrap_rule_knows_stream_end(const struct member_position *primary, const char *led_by) {
    return planted == PLANT_ANY_END || __real_rule_knows_stream_end(primary, led_by);
}
