/* What the safety of a failover asks of the record, one function for each rule (tests take each away). */
#ifndef TORC_SENTINEL_RECORD_RULES_H
#define TORC_SENTINEL_RECORD_RULES_H

#include "sentinel/record/promotion.h"

/* A failover decided by what it heard of a group and from a configuration's sentinels: it ends if either
 * changed. */
bool rule_still_applies(const struct record *r, const struct record_group *g,
                        const struct record_promotion *p);
/* More acknowledgements, or fewer members, count for promotions only when the primary says that all it ever
 * acknowledged satisfies them. */
bool rule_may_commit_pending(const struct record_group *g, uint64_t epoch, uint64_t version);

#endif
