/* The safety rules for changing the record, one function each. tests/sim/sentinel disables each in turn
 * and must find a violation. */
#ifndef TORC_SENTINEL_RECORD_RULES_H
#define TORC_SENTINEL_RECORD_RULES_H

#include "sentinel/record/promotion.h"

/* A promotion rests on replies from one set of members and one set of sentinels. It is void if either has
 * changed. */
bool rule_still_applies(const struct record *r, const struct record_group *g,
                        const struct record_promotion *p);
/* A higher `acks` or a removed member shrinks the fence quorum. It may do so only after the primary has
 * reported that every write it ever acknowledged satisfies the new requirement. */
bool rule_may_commit_pending(const struct record_group *g, uint64_t epoch, uint64_t version);
/* The standby's members acknowledged nothing, so after a takeover only the best one is sure to have the
 * writes that survived. The group's first promotion therefore marks the other replicas `away` until they
 * catch up. */
bool rule_replicas_start_away(const struct record *r, const struct record_group *g);

/* Asserts that a promotion raises the group's epoch by exactly one. The simulation skips this while a rule is
 * disabled. */
void rule_assert_next_epoch(const struct record_group *g, uint64_t epoch);

#endif
