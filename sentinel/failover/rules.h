/* The safety rules of a failover, one function each. All are necessary: tests/sim/sentinel disables each
 * in turn and must find a violation. */
#ifndef TORC_SENTINEL_FAILOVER_RULES_H
#define TORC_SENTINEL_FAILOVER_RULES_H

#include "sentinel/failover/observed_state.h"

/* A sentinel never again renews the lease of a primary whose epoch is below its fence. */
bool rule_renews(uint64_t fence_epoch, uint64_t epoch);
/* A majority of sentinels must fence, so that every majority that could renew the lease includes a fenced
 * one. */
bool rule_majority_fenced(unsigned fenced, unsigned sentinels);
/* Sentinels of an earlier configuration may have renewed the lease until the current configuration began. */
int64_t rule_last_renewal(int64_t reported_us, int64_t configuration_since_us);
/* Replicas keep their links until the old primary's lease has expired, so that they receive what it
 * acknowledges in the meantime. */
bool rule_lease_is_over(int64_t ends_us, int64_t now_us);
/* The primary's own promises bind a failover as `acks` does, also before the record has them. */
unsigned rule_fence_quorum(const struct record_group *g, unsigned promised);
/* A quorum among the replicas of other zones will do only if the primary has confirmed, since the group's
 * last change, that they have its writes. Earlier ones may be in its own zone alone. Returns 0 otherwise. */
unsigned rule_zone_quorum(const struct record_group *g);
/* A fence quorum of replicas with complete data includes at least one that has every acknowledged write. */
bool rule_enough_reported(unsigned reported, unsigned needed);
/* Orders positions by the epoch of the last entry, then by offset. The epoch comes first because a later
 * primary may have started from a shorter stream. */
int rule_compare(const struct member_position *a, const struct member_position *b);
/* Only the run that wrote a replication stream knows where it ends. A later run may have lost the tail. */
bool rule_knows_stream_end(const struct member_position *primary, const char *primary_run);
/* The old primary may be confirmed in the next epoch only if it has run without a restart since its epoch
 * began. */
bool rule_may_confirm(const struct observed_state *primary, uint64_t epoch);
/* The first failover after a rebuild of the register waits for every member. A quorum is not enough there,
 * because a member's disk may be an old image that looks complete. */
bool rule_awaits_all(const struct record_group *g);
/* Without a fence quorum, the best copy may lead only if it was compared with every other copy.
 * Members that returned without their disks have none. But they must be so few that each acknowledged write
 * had also reached a member that is back. */
bool rule_all_back(unsigned back, unsigned wiped, unsigned members, unsigned fence_quorum);
/* A member counts as back only with its files loaded. One without a record has lost its disk. */
bool rule_is_back(const struct member_position *data, bool has_record);
/* A replica that was neither linked at the primary's last heartbeat, nor has what the primary had then, may
 * be far behind. Promoting it early would wipe a primary that is only rebooting. */
bool rule_is_current(const struct member_position *data, bool was_linked, const struct last_heartbeat *last);
/* The successor of a primary that has saved its data and stopped needs all of that primary's writes. */
bool rule_reaches_stop(const struct member_position *data, const struct member_position *stopped_at);
/* A member that was stopped lacks what its group has written since. It leads only after it was compared with
 * a witness, or with all members. */
bool rule_may_be_outlived(const struct member_position *data);
/* A witness has seen the end of the epoch: the primary with all its data, or a replica of that epoch that has
 * kept running. */
bool rule_is_witness(const struct member_position *data, bool is_primary, uint64_t epoch);
/* Without a witness, neither a stopped nor an empty member can replace the primary's lost files. */
bool rule_needs_lost_files(const struct member_position *primary, const struct member_position *best);
/* After a crash of all members, any of them may have the newest files. One that is missing gets time to boot,
 * and one that is loading gets as long as it needs. */
int64_t rule_awaits_files_until_us(bool is_loading, int64_t boot_deadline_us);
/* A standby member acknowledges no write and renews no lease. So its fence and its report prove nothing, and
 * it is no candidate. */
bool rule_takes_part(bool is_standby);
/* A takeover tells the old site's running servers. If none has kept running, the site must ask. */
bool rule_asks_for_takeover(bool has_survivor);
/* Without a fence quorum, a restarted replica's complete data proves nothing: the primary may have gone on
 * after the replica stopped. */
bool rule_proves_site_data(unsigned fence_quorum, bool primary_is_complete, bool has_survivor);
/* A main site that may have lost writes elects by itself only if the standby is known to have no more. */
bool rule_spares_standby(enum standby_data data);
/* A group is handed over to its standby members only if its primary has stored the record that began the
 * switch. Otherwise the primary's site could rebuild the register without them, as if nothing had happened.
 */
bool rule_may_cross(const struct record *r, const struct record_group *g, uint64_t primary_version);
/* After such a handover the old site's copies no longer count. So the new site needs the whole stream on its
 * primary and on `acks` replicas. */
bool rule_site_has_stream(unsigned copies, unsigned acks);

/* --- assertions that check the effect of these rules at the point of use ---
 *
 * The simulation skips them while a rule is disabled, so that its own checkers must find the violation. */

struct failover;
/* Before a lease is renewed: the primary's epoch is below neither the fence nor the record's epoch. */
void rule_assert_renewable(uint64_t epoch, uint64_t fence_epoch, uint64_t record_epoch);
/* Before replicas detach: the primary has stopped itself, or a majority has fenced and the lease has expired.
 */
void rule_assert_detachable(const struct failover *f, int64_t lease_ends_us, int64_t now_us);
/* Before an unplanned failover with acks proposes `chosen`: a quorum has reported, and none of it has more.
 */
void rule_assert_promotable(const struct failover *f, const struct member_position *chosen);

#endif
