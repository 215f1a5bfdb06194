/* The operations that change the record. Each either applies its change and raises the version, or appends
 * the reason to *why, returns false and leaves the record untouched.
 *
 * They run inside a compare-and-swap of the register, on whatever record that finds, and may run more than
 * once. Each therefore checks its own preconditions. A promotion is conditional on the group's `changed`
 * version and on the configuration in which the fences were collected. */
#ifndef TORC_SENTINEL_CHANGES_H
#define TORC_SENTINEL_CHANGES_H

#include "common/record/record.h"
#include "sentinel/record/promotion.h"

/* --- sentinels --- */

/* Builds the first record of a deployment, with one sentinel and no groups. */
void record_bootstrap(struct record *r, const char *id, const char *host, uint16_t port);
/* Adds a sentinel at an unused address, or moves a known one in the manner of record_move_member. */
bool record_add_sentinel(struct record *r, const char *id, const char *host, uint16_t port, struct buf *why);
bool record_remove_sentinel(struct record *r, const char *id, struct buf *why);
/* Also keeps the sentinel from joining again. */
bool record_forget_sentinel(struct record *r, const char *id, struct buf *why);
/* Replaces a sentinel that lost its disk with its new identity. */
bool record_replace_sentinel(struct record *r, const char *old_id, const char *new_id, const char *host,
                             uint16_t port, struct buf *why);

/* Replaces the note of applied deployment files (common/record/applied.h), if it is still the expected one.
 */
bool record_note_applied(struct record *r, struct slice expected, struct slice text, struct buf *why);

/* --- groups --- */

/* Adds a group with one server, its primary in epoch 1. `member_id` must be unused. */
bool record_add_group(struct record *r, const char *name, const char *member_id, const char *host,
                      uint16_t port, struct buf *why);
bool record_remove_group(struct record *r, const char *name, struct buf *why);
/* Sets a group's setting. `value` is in redis.conf syntax; NULL restores the default. */
bool record_set(struct record *r, const char *group, const char *name, const char *value, struct buf *why);
/* Records whether a sentinel has withdrawn from the group with SENTINEL REMOVE. When all have, the group is
 * removed, unless it owns slots. */
bool record_set_withdrawn(struct record *r, const char *group, const char *sentinel_id, bool withdrawn,
                          struct buf *why);
bool record_has_withdrawn(const struct record_group *g, const char *sentinel_id);
/* Makes the group own exactly `slots` ("0-5460,9000", or "" for none), taking them from their current
 * owners. */
bool record_assign_slots(struct record *r, const char *group, const char *slots, struct buf *why);
/* Changes the owner of one slot, by group index, in the record's next version. The caller raises the version.
 */
void record_set_owner(struct record *r, unsigned slot, uint16_t owner);
/* Lets the new owners serve the slots that the group is releasing, because its primary of `epoch` acts on
 * record `version`. Earlier primaries are fenced, and later ones start from a newer record. Removing the
 * group also ends its release: that is the operator's way out when the whole group is gone. */
bool record_confirm_release(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                            struct buf *why);

/* --- members --- */

/* Adds a member in the change that creates the group. */
bool record_add_member(struct record *r, const char *group, const char *member_id, const char *host,
                       uint16_t port, struct buf *why);
/* Adds a member to a group whose primary may be serving already. The first replica sets
 * RECORD_FIRST_REPLICA, which holds back failovers until record_confirm_first_replica. */
bool record_add_replica(struct record *r, const char *group, const char *member_id, const char *host,
                        uint16_t port, struct buf *why);
/* The primary of `epoch` has reported that it acts on record `version`. */
bool record_confirm_first_replica(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                                  struct buf *why);
/* Changes a member's address; its identity is its id. A previous holder of the new address gets this
 * member's old one. */
bool record_move_member(struct record *r, const char *group, const char *member_id, const char *host,
                        uint16_t port, struct buf *why);
/* Removes a replica. If writes need replica acknowledgements, it is only marked `leaving` until
 * record_commit_pending. */
bool record_remove_member(struct record *r, const char *group, const char *member_id, struct buf *why);
/* A decrease applies at once. An increase stays pending (`coming`) until record_commit_pending. */
bool record_set_acks(struct record *r, const char *group, unsigned acks, struct buf *why);
/* The same. Only the replicas that `from` describes count from now on. */
bool record_set_zoned_acks(struct record *r, const char *group, unsigned acks, enum acks_from from,
                           struct buf *why);
/* Notes that the primary of `epoch` has reported `version`, which puts all its writes in other zones. Any
 * later change of the group voids this. */
bool record_prove_zones(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                        struct buf *why);
/* A `zone` or `site` of "" erases it. */
bool record_set_member_zone(struct record *r, const char *group, const char *member_id, const char *zone,
                            struct buf *why);
bool record_set_sentinel_zone(struct record *r, const char *id, const char *zone, struct buf *why);
bool record_set_member_site(struct record *r, const char *group, const char *member_id, const char *site,
                            struct buf *why);
bool record_set_sentinel_site(struct record *r, const char *id, const char *site, struct buf *why);
/* Commits the pending changes. The primary of `epoch` has reported that every write it acknowledged
 * satisfies record `version`. */
bool record_commit_pending(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                           struct buf *why);
/* Gives a new id to a replica that lost its disk, and with it its data and its fences. The new member is
 * `away` until it has resynced. */
bool record_replace_member(struct record *r, const char *group, const char *member_id, const char *new_id,
                           struct buf *why);
/* Lets an `away` member count in quorums again, after it has resynced in `epoch`. */
bool record_readmit_member(struct record *r, const char *group, const char *member_id, uint64_t epoch,
                           struct buf *why);
/* Records the run id of a group's first primary, so that a later run that lost the record cannot resume
 * the epoch. */
bool record_set_run(struct record *r, const char *group, uint64_t epoch, const char *run, struct buf *why);
/* Records how many replicas the primary of `epoch` promises by its own configuration; 0: none. */
bool record_set_promised(struct record *r, const char *group, uint64_t epoch, unsigned replicas,
                         struct buf *why);
/* Stores RECORD_STOPPED_AT, RECORD_REACHED or RECORD_AWAITED, if `text` is about the primary's run. */
bool record_note_stop(struct record *r, const char *group, const char *name, const char *text,
                      struct buf *why);

/* --- the end of a failover --- */

/* Starts the next epoch with the chosen primary, and cancels pending changes. */
bool record_promote(struct record *r, const struct record_promotion *p, struct buf *why);

/* Part of another change: sets RECORD_FIRST_REPLICA or RECORD_LAST_EXPORT. */
void record_note_version(struct record_group *g, const char *setting, uint64_t version);

#endif
