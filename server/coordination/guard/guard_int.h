/* Functions that the files of the guard share with each other and with the simulation. */
#ifndef TORC_GUARD_INT_H
#define TORC_GUARD_INT_H

#include "common/failover/stops.h"
#include "server/coordination/guard/guard.h"

/* --- roles.c --- */
/* Puts the stored record into force, and takes the role that it and the stored fence give this server. */
void guard_apply_record(struct guard *g);
/* Passes the server's member id, group and epoch to replication, and starts the announcer. */
void guard_set_membership(struct guard *g);
/* Tells the heartbeat thread whose replies count, and the promised generation. */
void guard_update_voters(struct guard *g);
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
/* --- stops.c --- */
/* Gives the loaded stream what the data files lack: its earlier ids, and the end of its writes. Without them,
 * members could not tell that a full sync after an orderly stop discards nothing. */
void guard_restore_stream(struct guard *g);
/* Implements repl_membership.is_unconfirmed_after. */
bool guard_is_unconfirmed_after(void *self, uint64_t offset);
enum member_past guard_past(const struct guard *g);
/* Updates the member's past (stops.c) in the store's `next`. Returns whether `next` has to be written. */
bool guard_update_past(struct guard *g);
/* --- stale_data.c --- */
void stale_data_start(struct guard *g);
bool stale_data_awaits_first_record(const struct guard *g);
/* --- disk_failure.c --- */
void disk_failure_start(struct guard *g);
bool disk_failure_holds_writes(struct guard *g);
void disk_failure_tick(struct guard *g);
/* --- commands.c --- */
/* Also used after a failed write: a proxy takes an error for the reply of a Redis, and checks no role. */
void guard_answer_status(struct guard *g, struct session *s);
/* In place of a write's number: wait while guard_is_candidate, or until the wait's deadline. */
#define GUARD_ELECTION UINT64_MAX
void guard_on_election_timeout(struct wait *w);
/* Whether it is a working replica, and the sentinels are choosing the next primary. */
bool guard_is_candidate(const struct guard *g);
bool guard_stores_promotion(const struct guard *g);
/* Blocks the session until store write number `write` has finished, and then calls `answer`. */
void guard_wait_for_disk(struct call *call, uint64_t write, void (*answer)(struct guard *, struct session *));
void guard_answer_ok(struct guard *g, struct session *s);
/* Parses a record that the call has brought. On failure the error is replied. */
bool guard_read_record(struct call *call, struct slice text, struct record *r);
void guard_put_number(struct resp_writer *w, const char *name, uint64_t value);

/* --- backup.c --- */
void guard_cmd_backup(struct call *call);
void guard_cmd_promise(struct call *call);
void guard_cmd_report(struct call *call);
/* Whether to obey a sentinel of this generation, or the sender of REFUSE or DETACH for `epoch`. If not, the
 * error is replied. */
bool guard_obeys(struct call *call, struct generation sender);
bool guard_obeys_failover(struct call *call, uint64_t epoch);
void guard_backup_new_record(struct guard *g, bool new_generation);
/* Implements repl_membership.check_replica. */
const char *guard_check_replica(void *guard, const char *member, const struct generation *generation);
/* Lets a restarted replica link once the sentinels have confirmed its record. */
void guard_poll_confirmation(struct guard *g);

/* --- plan_commands.c --- */
/* Answers the waiting command if the record now shows its result. */
void plan_commands_check(struct guard *g);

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
/* Call when the server begins to wait for its sentinels, and when one of them has shown interest in it. */
void readiness_begin_wait(struct guard *g);
void readiness_note_sentinel(struct guard *g);
/* Call while another member is loading its files, because the sentinels may decide only after that. */
void readiness_extend_wait(struct guard *g);
/* Whether a server that serves no data, because it waits for its sentinels, runs this command. */
bool readiness_allows_while_waiting(const struct guard *g, const struct call *call);
/* Call at the end of each turn of a managed server. */
void readiness_update(struct guard *g);

#endif
