/* Functions that the files of the guard share with each other and with the simulation. */
#ifndef TORC_GUARD_INT_H
#define TORC_GUARD_INT_H

#include "server/guard/guard.h"

/* --- roles.c --- */
/* Puts the stored record into force, and takes the role that it and the stored fence give this server. */
void guard_apply_record(struct guard *g);
/* Passes the server's member id, group and epoch to replication, and starts the announcer. */
void guard_set_membership(struct guard *g);
/* Stops serving clients in the current epoch. Replicas still receive what is in the stream. */
void guard_fence(struct guard *g);

/* Drops the link to a primary below `epoch`, or fences this server if it is that primary. */
void guard_detach(struct guard *g, uint64_t epoch);
/* Moves a replica between GUARD_JOINING and GUARD_FOLLOWING, after `caught_up_epoch` or the group's epoch has
 * changed. */
void guard_update_replica_state(struct guard *g);
/* Whether this replica's acknowledgements count towards the quorum. */
bool guard_replica_counts(const struct guard *g, const struct replica *replica);
/* --- promised.c --- */
/* The number of replicas that every promised write is on, for heartbeats; 0: none is promised. */
unsigned guard_promised_replicas(struct guard *g);
/* --- stale_data.c --- */
void stale_data_start(struct guard *g);
/* --- lease_check.c --- */
int64_t guard_lease_ms(const struct guard *g); /* time left on the lease; -1: it never expires */
/* The server has lost its role while replies were withheld: they become UNCONFIRMED errors. */
void guard_fail_withheld_replies(struct guard *g);

/* The role that is reported to sentinels, and the epoch in which the server is the primary or follows one. */
bool guard_reports_primary(const struct guard *g);
uint64_t guard_epoch(const struct guard *g);
/* The lowest epoch whose primary this server may link to: the greater of the record's epoch and the fence. */
uint64_t guard_min_epoch(const struct guard *g);

/* The latest record version whose quorum is satisfied: every write that this server ever acknowledged is
 * on as many replicas as that version requires. */
uint64_t guard_satisfied_version(struct guard *g);

/* --- readiness.c --- */
void readiness_add_gate(struct guard *g);
/* Call at the end of each turn of a managed server. */
void readiness_update(struct guard *g);

#endif
