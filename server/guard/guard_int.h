/* What the files of guard share. */
#ifndef TORC_GUARD_INT_H
#define TORC_GUARD_INT_H

#include "server/guard/guard.h"

/* --- roles.c --- */
/* Takes the record that is kept for the one that it acts on, and does what that, and what was refused, say of
 * this server. */
void guard_apply_record(struct guard *g);
/* It has a group: its links say so, and it looks after being watched. */
void guard_set_membership(struct guard *g);
/* No command of clients runs any more under its epoch; the stream goes on to flow. */
void guard_fence(struct guard *g);

/* Drops the link to an earlier primary, or ends to be one. */
void guard_detach(struct guard *g, uint64_t epoch);
/* Moves a replica between GUARD_JOINING and GUARD_FOLLOWING, after `caught_up_epoch` or the group's epoch has
 * changed. */
void guard_update_replica_state(struct guard *g);
/* Whether a replica's word counts for what is promised. */
bool guard_replica_counts(const struct guard *g, const struct replica *replica);
/* --- lease_check.c --- */
int64_t guard_lease_ms(const struct guard *g); /* that are left; -1: for ever */
/* The server has lost its role while replies were withheld: they become UNCONFIRMED errors. */
void guard_fail_withheld_replies(struct guard *g);

/* As it tells sentinels: whether it is the primary, and of which epoch it is that, or follows it. */
bool guard_reports_primary(const struct guard *g);
uint64_t guard_epoch(const struct guard *g);
/* The epoch below which nobody is followed. */
uint64_t guard_min_epoch(const struct guard *g);

/* The latest version of the record that this server not only follows: all that it ever acknowledged is where
 * that wants it. */
uint64_t guard_satisfied_version(struct guard *g);

#endif
