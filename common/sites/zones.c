/* With R replicas, of which C are in other zones than the primary, and `acks` N:
 *
 *      any R - N + 1 replicas           include one with every acknowledged write, always
 *      any C - N + 1 of those C         do so too, once the primary has confirmed it for this state of the
 * group
 *
 * The second rule lets a failover go on although the primary's whole zone is lost. */
#include "common/sites/zones.h"
#include <strings.h>

bool zones_is_name(struct slice text) {
    return text.len <= RECORD_ZONE_MAX && record_is_name(text);
}

unsigned zones_replicas_elsewhere(const struct record_group *g, const struct record_member *primary) {
    unsigned count = 0;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
        count += !m->leaving && !m->standby && !m->standby_coming && record_are_apart(g, m, primary);
    return count;
}

bool zones_are_proven(const struct record_group *g) {
    return g->other_zone && g->acks && g->zones_proven == g->changed;
}

static unsigned overlapping_quorum(unsigned replicas, unsigned acks) {
    return replicas > acks ? replicas - acks + 1 : 1;
}

unsigned zones_fence_quorum(const struct record_group *g) {
    unsigned counted = 0;
    if (!g->other_zone || g->acks == 0) return 0;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
        counted += record_ack_counts(g, m);
    return overlapping_quorum(counted, g->acks);
}

/* --- losses --- */

bool domain_has(struct failure_domain domain, const char *host, const char *zone, const char *site) {
    if (domain.kind == DOMAIN_SITE) return strcmp(site, domain.name) == 0;
    return domain.kind == DOMAIN_ZONE ? strcmp(zone, domain.name) == 0 : strcasecmp(host, domain.name) == 0;
}

unsigned domain_remaining_sentinels(const struct record *r, struct failure_domain lost) {
    unsigned count = 0;
    for (const struct record_sentinel *s = r->sentinels; s < r->sentinels + r->sentinel_count; s++)
        count += !domain_has(lost, s->host, s->zone, s->site);
    return count;
}

static bool remains(const struct record_member *m, struct failure_domain lost) {
    return !m->leaving && !m->standby && !domain_has(lost, m->host, m->zone, m->site);
}

struct replica_count {
    unsigned all, remaining;
};

/* The replicas of `primary`, or only those in other zones. */
static struct replica_count count_replicas(const struct record_group *g, const struct record_member *primary,
                                           bool elsewhere, struct failure_domain lost) {
    struct replica_count count = {0};
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        if (m == primary || m->leaving || m->standby || (elsewhere && !record_are_apart(g, m, primary)))
            continue;
        count.all++;
        count.remaining += remains(m, lost);
    }
    return count;
}

static bool can_elect(const struct record_group *g, unsigned acks, bool elsewhere,
                      struct failure_domain lost) {
    struct replica_count count = count_replicas(g, record_primary(g), elsewhere, lost);
    return count.remaining >= overlapping_quorum(count.all, acks);
}

enum survival domain_group_survival(const struct record_group *g, struct failure_domain lost,
                                    uint64_t unwilling) {
    const struct record_member *primary = record_primary(g);
    unsigned acks = record_acks(g) ? record_acks(g) : record_election_acks(g), candidates = 0;
    bool elsewhere = record_demands_other_zone(g), lacks_acks = false;
    if (remains(primary, lost))
        return count_replicas(g, primary, elsewhere, lost).remaining < acks ? SURVIVAL_NO_ACKS : SURVIVES;
    /* The election goes by the data, so any candidate may win it. */
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        if (!remains(m, lost) || (acks == 0 && unwilling >> (m - g->members) & 1)) continue;
        candidates++;
        lacks_acks |= count_replicas(g, m, elsewhere, lost).remaining < acks;
    }
    if (candidates == 0) return SURVIVAL_NO_MEMBER;
    if (acks && !can_elect(g, acks, false, lost) && !(elsewhere && can_elect(g, acks, true, lost)))
        return SURVIVAL_NO_ELECTION;
    return lacks_acks ? SURVIVAL_NO_ACKS : SURVIVES;
}
