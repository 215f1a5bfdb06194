/* Changes of the record: each makes the next record out of one, or says why not and leaves it as it was.
 *
 * They run inside a change of the register, on the record that is found there, perhaps more than once. So
 * each checks on its own whether it still applies. What belongs to a failover is conditional on `changed` of
 * its group and on the configuration, in which refusals were gathered. */
#ifndef TORC_SENTINEL_CHANGES_H
#define TORC_SENTINEL_CHANGES_H

#include "common/record/record.h"
#include "sentinel/record/promotion.h"

/* --- sentinels --- */

/* The first record of a deployment: one sentinel, no groups. */
void record_bootstrap(struct record *r, const char *id, const char *host, uint16_t port);
/* Adds one, at an address that nobody has; or moves it, as record_move_member does. */
bool record_add_sentinel(struct record *r, const char *id, const char *host, uint16_t port, struct buf *why);
bool record_remove_sentinel(struct record *r, const char *id, struct buf *why);
/* `fresh` takes the place of `lost`, which lost its disk. */
bool record_replace_sentinel(struct record *r, const char *lost, const char *fresh, const char *host,
                             uint16_t port, struct buf *why);

/* --- groups --- */

/* A group of one server, which is its primary under epoch 1. `member_id` is new. */
bool record_add_group(struct record *r, const char *name, const char *member_id, const char *host,
                      uint16_t port, struct buf *why);
bool record_remove_group(struct record *r, const char *name, struct buf *why);
/* `value` in the words of redis.conf; NULL: the default again. */
bool record_set(struct record *r, const char *group, const char *name, const char *value, struct buf *why);
/* `slots` as in the record ("0-5460,9000"), "": none. They are taken from whoever has them. */
bool record_assign_slots(struct record *r, const char *group, const char *slots, struct buf *why);

/* --- members --- */

bool record_add_member(struct record *r, const char *group, const char *member_id, const char *host,
                       uint16_t port, struct buf *why);
/* Members are their ids: an address may change at any time. Who had it before gets this member's old one. */
bool record_move_member(struct record *r, const char *group, const char *member_id, const char *host,
                        uint16_t port, struct buf *why);
/* Where writes are acknowledged by replicas, it is `leaving` first, until record_commit_pending. */
bool record_remove_member(struct record *r, const char *group, const char *member_id, struct buf *why);
/* More acks are `coming` first, until record_commit_pending. */
bool record_set_acks(struct record *r, const char *group, unsigned acks, struct buf *why);
/* What was coming is there: the primary of `epoch` says that all it acknowledged satisfies this version. */
bool record_commit_pending(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                           struct buf *why);
/* One came back without anything: not even what it promised. So it is a new member at the old one's place,
 * which is away until it was resynced. */
bool record_replace_member(struct record *r, const char *group, const char *member_id, const char *fresh,
                           struct buf *why);
/* That has happened, under this epoch, and it counts again. */
bool record_readmit_member(struct record *r, const char *group, const char *member_id, uint64_t epoch,
                           struct buf *why);
/* The first primary leads as this run: one that comes back without its record must not. */
bool record_set_run(struct record *r, const char *group, uint64_t epoch, const char *run, struct buf *why);

/* --- the end of a failover --- */

/* The next epoch. What was coming is cancelled. */
bool record_promote(struct record *r, const struct record_promotion *p, struct buf *why);

#endif
