/* Decides whether a failover must leave the group without a primary, because its best candidate lacks
 * writes that are in another member's files, or were in files that are lost. Only that member's return, or a
 * forced failover, ends a hold. The hold of a crashed or cut-off candidate also has a deadline. */
#ifndef TORC_SENTINEL_FAILOVER_FAILOVER_HOLD_H
#define TORC_SENTINEL_FAILOVER_FAILOVER_HOLD_H

#include "sentinel/failover/state.h"

/* Reads RECORD_STOPPED_AT, RECORD_REACHED or RECORD_AWAITED. The position is 0 if the record does not say. */
struct member_position failover_hold_stop_position(const struct record_group *g, const char *name);
/* `data` is the best candidate's. `is_proven`: a quorum for `acks` has reported. */
enum failover_hold failover_hold_reason(const struct failover *f, const struct member_position *data,
                                        bool is_proven);
/* Whether a replica with PAST_DROPPED may become the best candidate. `data` is NULL if there is none. */
bool failover_hold_awaits_dropped(const struct failover *f, const struct member_position *data);
/* Whether a candidate that has restarted, in a group without acks, may lack acknowledged writes. */
bool failover_hold_may_lack_writes(const struct failover *f, const struct member_position *data);
/* The time that members get to return with newer files: the group's failover-timeout. */
int64_t failover_hold_boot_wait_us(const struct record_group *g);
/* Until when the candidate waits for members that may have newer files; 0 if there is no such member. */
int64_t failover_hold_boot_deadline_us(const struct failover *f, const struct failover_member *chosen,
                                       const struct member_position *data);

#endif
