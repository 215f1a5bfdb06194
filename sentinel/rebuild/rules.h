/* The safety rules of a rebuild. The servers' half is in common/failover/server_rules.h, and the rule for the
 * failover that follows is rule_awaits_all. Each is a function so that the simulation can replace it. */
#ifndef TORC_SENTINEL_REBUILD_RULES_H
#define TORC_SENTINEL_REBUILD_RULES_H

#include "sentinel/rebuild/report.h"

/* The newest reported record wins. An older one may lack a member that has acknowledged writes. */
bool rule_record_wins(const struct record *a, const struct record *b);

/* Only the member itself speaks for a member. An empty server at its address does not, because the member may
 * still be running elsewhere, or may have had writes that no other member has. */
bool rule_speaks_for(const struct rebuild_report *report, const struct record_member *member);

/* Every server that the record names, in every group, must have promised. One that has not may know of a
 * newer record, or may still be made a primary by the old sentinels. */
bool rule_all_promised(unsigned promised, unsigned named);

/* A rebuilt group's epoch is above every reported epoch and fence. The old sentinels may have used any of
 * those for a primary, and a stream's position is comparable only if no epoch has two primaries. */
uint64_t rule_rebuilt_epoch(uint64_t highest_epoch, uint64_t highest_fence);

/* The run of a rebuilt group's primary: none. So the primary stops when it stores the record, and the group
 * fails over. The recorded primary may have been replaced, or may lack writes. */
const char *rule_rebuilt_run(const struct record_group *g);

/* The main site may rebuild without the members of the standby site that are marked as such: they have
 * acknowledged nothing. But it must not outrank a takeover without them, because they may be serving. */
bool rule_may_be_absent(const struct record *r, const struct record_member *m, struct generation next);

/* Only a takeover starts a register at the standby site. Anything else would move the votes unasked. */
bool rule_may_rebuild_at(const struct record *r, const char *site);

/* The old site may be alive, and go on rebuilding and failing over. So a takeover skips the generations and
 * epochs that it could reach. */
uint64_t rule_takeover_counter(uint64_t highest_counter);
/* The counter that the other site may have reached by a takeover that this site has not heard of. */
uint64_t rule_unheard_counter(uint64_t highest_counter);
uint64_t rule_takeover_epoch(uint64_t rebuilt_epoch, uint64_t generation_steps);

#endif
