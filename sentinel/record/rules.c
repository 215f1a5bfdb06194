/* The safety rules that rules.h explains, in their own file so that the simulation can wrap them at link
 * time. */
#include "sentinel/record/rules.h"
#include "common/base/panic.h"

bool rule_still_applies(const struct record *r, const struct record_group *g,
                        const struct record_promotion *p) {
    return r->configuration == p->configuration && g->epoch == p->epoch && g->changed == p->changed;
}

bool rule_may_commit_pending(const struct record_group *g, uint64_t epoch, uint64_t version) {
    return g->epoch == epoch && version >= g->changed;
}

bool rule_replicas_start_away(const struct record *r, const struct record_group *g) {
    return generation_takeovers(r->generation) && record_group_is_rebuilt(g) && record_election_acks(g);
}

void rule_assert_next_epoch(const struct record_group *g, uint64_t epoch) {
    must(epoch == g->epoch + 1);
}
