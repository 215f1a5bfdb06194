/* Planted bugs in the rules of failovers and of the record (see planted.h). Each wrapper calls the real
 * rule unless its bug is selected. */
#include "common/sites/zones.h"
#include "sentinel/failover/rules.h"
#include "sentinel/record/rules.h"
#include "tests/sim/sentinel/planted.h"

bool __real_rule_renews(uint64_t fence_epoch, uint64_t epoch);
bool __wrap_rule_renews(uint64_t fence_epoch, uint64_t epoch);
bool __wrap_rule_renews(uint64_t fence_epoch, uint64_t epoch) {
    return planted == PLANT_RENEWS_FENCED || __real_rule_renews(fence_epoch, epoch);
}

bool __real_rule_majority_fenced(unsigned fenced, unsigned sentinels);
bool __wrap_rule_majority_fenced(unsigned fenced, unsigned sentinels);
bool __wrap_rule_majority_fenced(unsigned fenced, unsigned sentinels) {
    return (planted == PLANT_FEW_SENTINELS && fenced) || __real_rule_majority_fenced(fenced, sentinels);
}

int64_t __real_rule_last_renewal(int64_t reported_us, int64_t configuration_since_us);
int64_t __wrap_rule_last_renewal(int64_t reported_us, int64_t configuration_since_us);
int64_t __wrap_rule_last_renewal(int64_t reported_us, int64_t configuration_since_us) {
    return planted == PLANT_IGNORES_OLD_LEASES
               ? reported_us
               : __real_rule_last_renewal(reported_us, configuration_since_us);
}

bool __real_rule_lease_is_over(int64_t ends_us, int64_t now_us);
bool __wrap_rule_lease_is_over(int64_t ends_us, int64_t now_us);
bool __wrap_rule_lease_is_over(int64_t ends_us, int64_t now_us) {
    return planted == PLANT_SHORT_LEASE || __real_rule_lease_is_over(ends_us, now_us);
}

bool __real_rule_enough_reported(unsigned reported, unsigned needed);
bool __wrap_rule_enough_reported(unsigned reported, unsigned needed);
bool __wrap_rule_enough_reported(unsigned reported, unsigned needed) {
    return (planted == PLANT_FEW_REPLICAS && reported) || __real_rule_enough_reported(reported, needed);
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

bool __real_rule_knows_stream_end(const struct member_position *primary, const char *primary_run);
bool __wrap_rule_knows_stream_end(const struct member_position *primary, const char *primary_run);
bool __wrap_rule_knows_stream_end(const struct member_position *primary, const char *primary_run) {
    return planted == PLANT_ANY_END || __real_rule_knows_stream_end(primary, primary_run);
}

unsigned __real_rule_fence_quorum(const struct record_group *g, unsigned promised);
unsigned __wrap_rule_fence_quorum(const struct record_group *g, unsigned promised);
unsigned __wrap_rule_fence_quorum(const struct record_group *g, unsigned promised) {
    return planted == PLANT_IGNORES_PROMISES ? record_fence_quorum_for(g, g->acks)
                                             : __real_rule_fence_quorum(g, promised);
}

bool __real_rule_all_back(unsigned back, unsigned wiped, unsigned members, unsigned fence_quorum);
bool __wrap_rule_all_back(unsigned back, unsigned wiped, unsigned members, unsigned fence_quorum);
bool __wrap_rule_all_back(unsigned back, unsigned wiped, unsigned members, unsigned fence_quorum) {
    return (planted == PLANT_SOME_BACK && back) || __real_rule_all_back(back, wiped, members, fence_quorum);
}

bool __real_rule_is_back(const struct member_position *data, bool has_record);
bool __wrap_rule_is_back(const struct member_position *data, bool has_record);
bool __wrap_rule_is_back(const struct member_position *data, bool has_record) {
    return planted == PLANT_EMPTY_IS_BACK || __real_rule_is_back(data, has_record);
}

bool __real_rule_is_current(const struct member_position *data, bool was_linked,
                            const struct last_heartbeat *last);
bool __wrap_rule_is_current(const struct member_position *data, bool was_linked,
                            const struct last_heartbeat *last);
bool __wrap_rule_is_current(const struct member_position *data, bool was_linked,
                            const struct last_heartbeat *last) {
    return planted == PLANT_STALE_IS_CURRENT || __real_rule_is_current(data, was_linked, last);
}

PLANTED_RULE(unsigned, rule_zone_quorum, (const struct record_group *g), (g), PLANT_UNPROVEN_ZONES,
             zones_fence_quorum(g))
PLANTED_RULE(bool, rule_reaches_stop, (const struct member_position *data, const struct member_position *end),
             (data, end), PLANT_IGNORES_STOP, true)
PLANTED_RULE(bool, rule_may_be_outlived, (const struct member_position *data), (data), PLANT_FIRST_BACK_LEADS,
             false)
PLANTED_RULE(bool, rule_is_witness, (const struct member_position *data, bool is_primary, uint64_t epoch),
             (data, is_primary, epoch), PLANT_STOPPED_WITNESS, data->completeness == DATA_COMPLETE)
PLANTED_RULE(bool, rule_needs_lost_files,
             (const struct member_position *primary, const struct member_position *best), (primary, best),
             PLANT_IGNORES_LOST_FILES, false)
PLANTED_RULE(int64_t, rule_awaits_files_until_us, (bool is_loading, int64_t boot_deadline_us),
             (is_loading, boot_deadline_us), PLANT_NO_TIME_TO_BOOT, 0)

SKIP_WHEN_PLANTED(rule_assert_renewable, (uint64_t epoch, uint64_t fence_epoch, uint64_t record_epoch),
                  (epoch, fence_epoch, record_epoch))
SKIP_WHEN_PLANTED(rule_assert_detachable, (const struct failover *f, int64_t lease_ends_us, int64_t now_us),
                  (f, lease_ends_us, now_us))
SKIP_WHEN_PLANTED(rule_assert_promotable, (const struct failover *f, const struct member_position *chosen),
                  (f, chosen))
SKIP_WHEN_PLANTED(rule_assert_next_epoch, (const struct record_group *g, uint64_t epoch), (g, epoch))
