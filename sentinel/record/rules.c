/* See rules.h. In a file of its own, so that tests can put others in their place. */
#include "sentinel/record/rules.h"

bool rule_still_applies(const struct record *r, const struct record_group *g,
                        const struct record_promotion *p) {
    return r->configuration == p->configuration && g->epoch == p->epoch && g->changed == p->changed;
}

bool rule_may_commit_pending(const struct record_group *g, uint64_t epoch, uint64_t version) {
    return g->epoch == epoch && version >= g->changed;
}
