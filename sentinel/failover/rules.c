/* The safety rules that rules.h explains, in their own file so that the simulation can wrap them at link
 * time. */
#include "sentinel/failover/rules.h"
#include "common/base/panic.h"
#include "common/sites/sites.h"
#include "common/sites/zones.h"
#include "sentinel/failover/state.h"
#include <string.h>

bool rule_renews(uint64_t fence_epoch, uint64_t epoch) {
    return epoch >= fence_epoch;
}

bool rule_majority_fenced(unsigned fenced, unsigned sentinels) {
    return fenced > sentinels / 2;
}

int64_t rule_last_renewal(int64_t reported_us, int64_t configuration_since_us) {
    return reported_us > configuration_since_us ? reported_us : configuration_since_us;
}

bool rule_lease_is_over(int64_t ends_us, int64_t now_us) {
    return now_us >= ends_us;
}

unsigned rule_fence_quorum(const struct record_group *g, unsigned promised) {
    unsigned recorded = record_fence_quorum(g), observed = record_fence_quorum_for(g, promised);
    return g->acks == 0 && observed > recorded ? observed : recorded;
}

unsigned rule_zone_quorum(const struct record_group *g) {
    return zones_are_proven(g) ? zones_fence_quorum(g) : 0;
}

bool rule_enough_reported(unsigned reported, unsigned needed) {
    return reported >= needed;
}

int rule_compare(const struct member_position *a, const struct member_position *b) {
    if (a->epoch != b->epoch) return a->epoch < b->epoch ? -1 : 1;
    return (a->offset > b->offset) - (a->offset < b->offset);
}

bool rule_knows_stream_end(const struct member_position *primary, const char *primary_run) {
    return strcmp(primary->run, primary_run) == 0;
}

bool rule_awaits_all(const struct record_group *g) {
    return record_group_is_rebuilt(g);
}

bool rule_may_confirm(const struct observed_state *primary, uint64_t epoch) {
    return primary->state == MEMBER_LEADING && primary->epoch == epoch;
}

bool rule_all_back(unsigned back, unsigned wiped, unsigned members, unsigned fence_quorum) {
    return back == members || (back + wiped == members && back >= fence_quorum);
}

bool rule_is_back(const struct member_position *data, bool has_record) {
    return has_record && data->completeness != DATA_NONE;
}

bool rule_is_current(const struct member_position *data, bool was_linked, const struct last_heartbeat *last) {
    if (was_linked && data->completeness == DATA_COMPLETE) return true;
    return last->epoch &&
           (data->epoch > last->epoch || (data->epoch == last->epoch && data->offset >= last->offset));
}

bool rule_reaches_stop(const struct member_position *data, const struct member_position *stopped_at) {
    return rule_compare(data, stopped_at) >= 0;
}

bool rule_may_be_outlived(const struct member_position *data) {
    return data->past != PAST_NONE;
}

bool rule_is_witness(const struct member_position *data, bool is_primary, uint64_t epoch) {
    return data->completeness == DATA_COMPLETE &&
           (is_primary || (data->past == PAST_NONE && data->epoch == epoch));
}

bool rule_needs_lost_files(const struct member_position *primary, const struct member_position *best) {
    return primary->past == PAST_FILES_LOST && (best->past != PAST_NONE || best->offset == 0);
}

int64_t rule_awaits_files_until_us(bool is_loading, int64_t boot_deadline_us) {
    return is_loading ? INT64_MAX : boot_deadline_us;
}

bool rule_takes_part(bool is_standby) {
    return !is_standby;
}

bool rule_asks_for_takeover(bool has_survivor) {
    return !has_survivor;
}

bool rule_proves_site_data(unsigned fence_quorum, bool primary_is_complete, bool has_survivor) {
    return fence_quorum > 0 || primary_is_complete || has_survivor;
}

bool rule_spares_standby(enum standby_data data) {
    return data == STANDBY_HAS_NO_MORE;
}

bool rule_may_cross(const struct record *r, const struct record_group *g, uint64_t primary_version) {
    return sites_is_standby(r, record_primary(g)->site) && primary_version >= g->changed;
}

bool rule_site_has_stream(unsigned copies, unsigned acks) {
    return copies > acks;
}

void rule_assert_renewable(uint64_t epoch, uint64_t fence_epoch, uint64_t record_epoch) {
    must(epoch >= fence_epoch);
    must(epoch >= record_epoch);
}

void rule_assert_detachable(const struct failover *f, int64_t lease_ends_us, int64_t now_us) {
    unsigned fenced = 0;
    for (unsigned i = 0; i < f->sentinel_count; i++)
        fenced += f->sentinels[i].fenced;
    must(f->members[f->primary].fenced || 2 * fenced > f->sentinel_count);
    must(now_us >= lease_ends_us);
}

void rule_assert_promotable(const struct failover *f, const struct member_position *chosen) {
    unsigned complete = 0, counted = 0;
    bool primary_is_complete = false;
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        if (m->standby) continue;
        if (m->run[0] && !m->guarded) return; /* a real Redis reports no position, so there is no guarantee */
        if (!m->reported || m->state == MEMBER_SILENT || m->data.completeness != DATA_COMPLETE) continue;
        if (i == f->primary)
            primary_is_complete = true;
        else
            complete += !m->away;
        counted += m->counts;
        if (m->data.epoch > f->promotion.epoch) continue; /* written in a group that it was in before */
        must(m->data.epoch <= chosen->epoch);
        must(m->data.epoch < chosen->epoch || m->data.offset <= chosen->offset);
    }
    must(primary_is_complete || complete >= f->fence_quorum || (f->zone_quorum && counted >= f->zone_quorum));
}
