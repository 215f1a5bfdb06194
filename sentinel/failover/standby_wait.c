/* See standby_wait.h. */
#include "sentinel/failover/standby_wait.h"
#include "sentinel/failover/rules.h"
#include "sentinel/failover/state.h"

#define ANSWER_US          5000000
#define ANSWER_ROUND_TRIPS 10 /* for TCP, TLS, the login, the status, the fence and the report */

#define MEMBERS_FOR(m, f)                                                                                    \
    for (const struct failover_member *m = (f)->members; m < (f)->members + (f)->member_count; m++)

static bool is_complete(const struct failover_member *m) {
    return m->state != MEMBER_SILENT && m->reported && m->data.completeness == DATA_COMPLETE;
}

/* A restarted member stays fenced until it has caught up with a primary. */
static bool has_survivor(const struct failover *f) {
    MEMBERS_FOR(m, f) {
        bool follows =
            m->guarded ? is_complete(m) && m->state != MEMBER_FENCED : m->state == MEMBER_FOLLOWING;
        if (!m->standby && (follows || m->state == MEMBER_LEADING)) return true;
    }
    return false;
}

/* A fenced member without data is loading its files. So is one that had dropped its data. */
static bool owes_report(const struct failover_member *m) {
    if (!m->standby || (m->run[0] && !m->guarded)) return false;
    bool may_load = m->state == MEMBER_FENCED || m->state == MEMBER_SILENT;
    return !m->reported || m->data.past == PAST_DROPPED || (m->data.completeness == DATA_NONE && may_load);
}

/* Beyond proven data, the standby can have only unacknowledged writes of the same epoch. A later epoch shows
 * that the proof comes from old images of the disks. */
static enum standby_data compare(const struct failover *f, const struct member_position *data,
                                 bool is_proven) {
    enum standby_data result = STANDBY_HAS_NO_MORE;
    MEMBERS_FOR(m, f) {
        bool is_comparable = m->writes.completeness != DATA_NONE && m->writes.epoch <= f->promotion.epoch;
        if (is_comparable && (is_proven ? m->writes.epoch > data->epoch : rule_compare(&m->writes, data) > 0))
            return STANDBY_HAS_MORE;
        bool is_given_up = f->ends_takeover && m->state == MEMBER_SILENT;
        if (owes_report(m) && !is_proven && !is_given_up) result = STANDBY_MAY_HAVE_MORE;
    }
    return result;
}

int64_t standby_wait_until_us(struct failover *f, const struct member_position *data, bool has_quorum,
                              bool is_empty) {
    f->standby_data = STANDBY_HAS_NO_MORE;
    if (f->standby == STANDBY_ABSENT) return 0;
    if (f->standby != STANDBY_ELIGIBLE) f->standby = STANDBY_IGNORED;
    if (f->ends_takeover && !is_empty) return 0; /* it gave up the other site's data */

    bool forced = f->kind == FAILOVER_FORCED, survived = has_survivor(f);
    bool is_proven = has_quorum && !is_empty &&
                     rule_proves_site_data(f->fence_quorum, is_complete(&f->members[f->primary]), survived);
    if (is_proven && !rule_asks_for_takeover(survived)) return 0;
    if (f->standby == STANDBY_IGNORED) f->standby = STANDBY_ASKED;
    f->standby_data = compare(f, data, is_proven);
    if (!forced && !rule_spares_standby(f->standby_data)) return INT64_MAX;

    int64_t wait_us = ANSWER_US + ANSWER_ROUND_TRIPS * f->longest_round_trip_us, until_us = 0;
    MEMBERS_FOR(m, f) {
        if (!owes_report(m)) continue;
        if (!forced || m->state != MEMBER_SILENT) return f->phase_us + wait_us;
        until_us =
            f->configuration_since_us + wait_us; /* a sentinel that has just started is still connecting */
    }
    return until_us;
}

enum standby_data failover_standby_data(const struct failover *f) {
    return f->phase == PHASE_DETACH ? f->standby_data : STANDBY_HAS_NO_MORE;
}
