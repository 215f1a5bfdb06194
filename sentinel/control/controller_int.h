/* Internals of the controller, shared by this module's files and its tests.
 *
 *      controller.c     lifecycle, the state file, messages between sentinels
 *      membership.c     adds, replaces and drops sentinels
 *      change_queue.c   batches changes of the record
 *      watch.c          members' observed state, failure detection, lease renewal, repairs
 *      distribution.c   sends members the record or a delta, and paces that
 *      coordinator.c    starts failovers and carries out their actions; this sentinel's fences
 *      handover_gate.c  admits or refuses every planned handover
 *      stalls.c         extra time for a primary after needless failovers
 *      migration.c      carries out the plan of slot moves
 *      probe.c          proof that the voters work
 *      standby.c        informs the standby site's sentinels, and hands groups over in a switch
 *      zones.c          copies zones and sites into the record
 *      round_trips.c, homes.c, site_lag.c   see site_state.h
 *      report.c         Redis Sentinel's failover events */
#ifndef TORC_SENTINEL_CONTROLLER_INT_H
#define TORC_SENTINEL_CONTROLLER_INT_H

#include "common/base/map.h"
#include "common/base/rng.h"
#include "common/health/takeover.h"
#include "sentinel/control/controller.h"
#include "sentinel/control/site_state.h"
#include "sentinel/control/stalls.h"
#include "sentinel/record/moves.h"
#include "sentinel/register/register.h"

enum reconf { RECONF_DUE, RECONF_SENT, RECONF_IN_PROGRESS, RECONF_DONE };

struct location {
    char zone[RECORD_ZONE_MAX + 1], site[RECORD_SITE_MAX + 1];
};

struct watched_member {
    struct pin_report pin_report; /* its latest */
    int64_t pin_reported_us;
    char id[RECORD_ID_LEN + 1];
    unsigned group, index; /* indices into the record */
    struct observed_state observed;
    int64_t heard_us;    /* last sign of life; initially the time at which monitoring began */
    int64_t lost_us;     /* when it was last found to be down */
    int64_t pushed_us;   /* when it was last sent the record or REPLICAOF */
    int64_t paced_us;    /* when it was last sent a record that had to wait for its turn */
    int64_t outdated_us; /* since when such a record has been due and its version has not changed, or 0 */
    int64_t behind_us;   /* since when it has been the recorded primary without starting its epoch, or 0 */
    int64_t fenced_us;   /* since when it has been MEMBER_FENCED, or 0 */
    int64_t mismatch_us; /* since when its state and the record have disagreed, or 0 */
    bool heard, down, is_connecting;
    bool has_ended;        /* the run in `observed` is gone: a connection has been refused since */
    bool needs_whole;      /* it has rejected a delta */
    bool was_linked;       /* it was linked to the primary at that primary's last heartbeat */
    uint64_t silent_epoch; /* the epoch in which it was the primary and is down by silence, or 0 */
    /* The location in its latest INFO, and the one that the record had then. */
    struct location reported, replaced;
    struct lag_marks lag;
    unsigned operations;      /* operations_running of its latest INFO */
    struct write_needs needs; /* from the same INFO */
    struct takeover takeover; /* from the same INFO */
    enum reconf reconf;       /* the last +slave-reconf event emitted for it */
};

/* Which events have been emitted for a group's latest failover. */
struct report {
    enum failover_stage stage;
    int64_t stuck_us; /* when to report that the failover is stuck */
    enum { AWAITS_NOTHING, AWAITS_PRIMARY, AWAITS_REPLICAS } awaits;
    char former[RECORD_ID_LEN + 1];   /* the previous primary */
    char promoter[RECORD_ID_LEN + 1]; /* the sentinel whose proposal was chosen */
};

/* A group's way from the standby site to the main site. */
struct site_handover {
    int64_t due_us;  /* none begins before this time */
    uint64_t offset; /* the primary's at `sampled_us`, which the main site has to reach soon after */
    int64_t sampled_us;
};

struct watched_group {
    char name[RECORD_NAME_MAX + 1];
    struct watched_member **members; /* owned, in the record's order */
    unsigned member_count;
    uint64_t required_version;         /* members with an older record are sent the current one */
    uint64_t own_version;              /* the last of those versions that concerned this group itself */
    uint64_t slots_version;            /* the version since which it has had slots */
    int64_t down_after_us, timeout_us; /* down-after-milliseconds and failover-timeout */
    int64_t voted_us;
    int64_t promoted_us; /* when this sentinel learned of the current epoch */
    /* The last heartbeat of a serving primary, and its time. `linked` and `down_us` are filled in when a
     * failover starts. */
    struct last_heartbeat last;
    int64_t last_us;
    uint64_t sampled_offset; /* the next value of last.persisted */
    int64_t sampled_us;
    uint64_t awaited_epoch; /* the latest one for which this sentinel has proposed RECORD_AWAITED */
    struct stalls stalls;
    struct home_return home;
    struct report report;
    struct site_handover site_handover;
    unsigned quorum;
    /* Leases of primaries below this epoch are never renewed again. Invariants: it never decreases, and it
     * is on disk before it is acknowledged to any sentinel. */
    uint64_t fence_epoch;
    /* When the fence was last raised, and when a lease was last renewed, plus its extension. The latter
     * starts at the process's start time, since earlier renewals are not stored. */
    int64_t fenced_us, renewed_us;
    int64_t down_since_us; /* since when the primary has been objectively down, or 0 */
    /* Per sentinel, in the record's order: the epoch whose primary it sees down. Otherwise 0 or
     * UINT64_MAX. */
    uint64_t votes[RECORD_SENTINELS_MAX];
    struct failover *failover; /* the failover that this sentinel is running, or NULL */
    /* The state_seq that this sentinel stores to test its own disk while the primary waits for a disk; 0:
     * none. */
    uint64_t disk_test_seq;
    unsigned streak;            /* number of failovers in quick succession */
    int64_t backoff_until_us;   /* no failover starts before this time, so a sick group does not churn */
    int64_t peer_wait_until_us; /* until this time, leave the failover to the sentinel that began one */
    bool manual;                /* the failover was requested, so it continues even if the primary is up */
    bool repairing;             /* a repair of the record is queued for this group */
};

struct pending_change {
    controller_change_fn *change;
    controller_done_fn *done;
    void *arg;
    int64_t deadline_us;
    uint64_t applied; /* bitmap of the register's runs in which the change succeeded */
    struct buf why;
};

struct held_message { /* a fence acknowledgement that waits for the disk */
    uint64_t required_seq;
    char to[RECORD_ID_LEN + 1];
    struct buf text;
};

struct voter {
    char id[RECORD_ID_LEN + 1];
    int64_t heard_us; /* its last message; initially the time at which it became known */
};

struct membership {
    struct voter voters[RECORD_SENTINELS_MAX]; /* the record's sentinels */
    unsigned voter_count;
    int64_t isolated_us;      /* when this sentinel last lacked a majority */
    int64_t rollout_until_us; /* a sentinel has joined recently, so others may be about to stop */
    int64_t drop_us;          /* do not propose to drop a voter before this time */
    bool changing;            /* a change of the voters is queued */
    bool is_out;              /* this sentinel has been replaced or dropped */
    int64_t rejoin_us;        /* when it starts asking to join again */
    unsigned rejoins, asked;  /* how often it was out recently, and how many requests it has sent */
};

struct probe_peer {
    char id[RECORD_ID_LEN + 1]; /* "": the entry is free */
    int64_t round_us;           /* start of the latest round that it answered; 0: none */
    int64_t asked_us;           /* when its last probe arrived */
    uint64_t configuration;
    bool disk_fails, writing;
    bool moves_pins, knows_zones; /* by its last probe */
    unsigned rejected_logins;
    int64_t owed_round; /* its fresh round, which is answered again when the write ends; 0: none */
};

struct probes {
    struct probe_peer peers[RECORD_SENTINELS_MAX];
    int64_t round_us;   /* start of the last round, which is also the round's number */
    int64_t written_us; /* when the last write of the state ended */
    int64_t writing_us; /* when a tick first saw the current write; 0: there is none */
    bool write_failed;
    unsigned rejected_logins; /* this sentinel's own, as given to controller_probe_tick */
};

struct migration {
    struct move_evidence evidence;          /* about the record's move */
    const struct move_plan_step *next_step; /* borrowed from the record; NULL if no slots are left to move */
    uint64_t wall_ms;
    int64_t changed_us;        /* when the move or the plan last changed its state */
    int64_t progress_us;       /* the same, or when a report last differed from the one before */
    int64_t frozen_us;         /* since when the source has reported PHASE_FROZEN, or 0 */
    int64_t due_us;            /* since when the record has needed a change, or 0 */
    int64_t retry_us;          /* after a failed change, propose none before this time */
    int64_t older_sentinel_us; /* since when some sentinel has looked like an older release, or 0 */
    bool changing;             /* a change is queued */
};

/* The pin change that is being checked. */
struct pinning {
    uint64_t id;
    enum pin_stage stage;
    int64_t began_us; /* when this sentinel learned of it */
    int64_t due_us;   /* since when it can be decided; 0: it cannot */
    int64_t retry_us;
    bool deciding;
};

struct zone_changes {
    struct location own;
    int64_t due_us; /* when to propose the differences; 0: there are none */
    bool changing;
};

struct standby_sentinels {
    int64_t heard_us[RECORD_SENTINELS_MAX]; /* in the record's order */
    int64_t due_us;                         /* of the periodic messages between them and the voters */
};

struct distribution {
    struct buf excerpt;    /* of the groups that have slots; empty if there are none */
    struct buf delta;      /* the latest steps that led to it */
    unsigned steps;        /* their number */
    int64_t busy_until_us; /* when the paced sends so far are over, at the permitted rate */
};

struct controller {
    const struct controller_ops *ops;
    void *owner;
    struct register_node *reg;
    struct rng rng;
    int64_t now_us, swept_us, started_us;
    int64_t disturbed_us; /* see controller_disturb */
    bool swept_at_rest;   /* the latest sweep began a rest */
    char host[RECORD_HOST_MAX + 1];
    uint16_t port;

    struct record record;
    struct buf text;
    uint64_t generation;          /* the register_generation from which `record` was parsed */
    struct watched_group *groups; /* owned, in the record's order */
    unsigned group_count;
    struct map names;   /* name -> an entry of `groups` */
    struct map members; /* id -> struct watched_member, owned */
    int64_t sentinels_heard_us[RECORD_SENTINELS_MAX];
    int64_t failover_due_us; /* no failover needs a tick before this time */
    struct distribution distribution;
    struct probes probes;
    struct migration migration;
    struct pinning pinning;
    struct standby_sentinels standby;
    struct zone_changes zones;
    struct round_trips round_trips;

    struct pending_change *pending; /* owned; the first `in_flight` entries are in the register */
    unsigned pending_count, in_flight, run;
    bool has_prepared_stop;
    unsigned pending_stops; /* those of the changes that note a stopped primary */

    struct buf register_state; /* the register's state as last serialised */
    /* Sequence numbers of the fences: in memory, in the latest write, and on disk. Invariant: stored_seq
     * <= storing_seq <= state_seq. */
    uint64_t state_seq, storing_seq, stored_seq;
    bool is_storing, register_storing;
    int64_t store_us;          /* after a failed write, do not retry before this time */
    bool destroying;           /* no more messages are sent */
    bool announced;            /* ops->record has been given the restored record, if any */
    unsigned depth;            /* nesting depth of controller_enter */
    struct held_message *held; /* owned */
    unsigned held_count;

    struct membership membership;
    char join_host[RECORD_HOST_MAX + 1];
    uint16_t join_port;
    int64_t join_us;
    struct buf join_error;
};

/* These bracket every input. Only the outermost controller_leave handles the consequences: register
 * messages, results, a new record and disk writes. So the record never changes under a running function,
 * whatever its callbacks request. */
void controller_enter(struct controller *c, int64_t now_us);
void controller_leave(struct controller *c);
/* Sends a text message to a sentinel once state `required_seq` is stored, or at once if that is 0. */
void controller_send_line(struct controller *c, const char *to, uint64_t required_seq, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
void controller_broadcast_line(struct controller *c, const char *line);
int controller_own_index(const struct controller *c); /* index among the record's sentinels, or -1 */

/* Call after c->record has been replaced. */
void membership_record(struct controller *c);
void membership_heard(struct controller *c, const char *id);
void membership_handle_join(struct controller *c, const char *from, struct slice address, struct slice site,
                            struct slice zone);
void membership_tick(struct controller *c);

/* Like controller_change, for callers that have already entered the controller. */
void change_queue_add(struct controller *c, controller_change_fn *change, controller_done_fn *done, void *arg,
                      int64_t timeout_us);
void change_queue_done(struct controller *c, enum register_result result, unsigned run);
void change_queue_tick(struct controller *c);

/* Call after c->record has been replaced. */
void watch_record(struct controller *c, const struct record *before);
void watch_deinit(struct controller *c);
void watch_tick(struct controller *c);
struct watched_group *watch_group(const struct controller *c, const char *name);
/* Another sentinel reports the primary of `epoch` as down, or with epoch 0 as up again. */
void watch_vote(struct controller *c, struct watched_group *w, const char *from, uint64_t epoch);
const struct record_group *watch_record_group(const struct controller *c, const struct watched_group *w);
struct watched_member *watch_primary(const struct controller *c, const struct watched_group *w);
/* Whether a real Redis has a different role or primary than the record prescribes. */
bool watch_is_misconfigured(const struct controller *c, const struct watched_group *w,
                            const struct watched_member *m);
/* How long this sentinel lets those before it in the record act first, so that usually only one does a job
 * that all could do. */
int64_t watch_stagger_us(const struct controller *c);
/* This sentinel's place, from 0, among the `live` ones: itself and those that it has recently heard. */
unsigned watch_rank(const struct controller *c, unsigned *live);

/* Call after c->record has been replaced, and before watch_record. */
void distribution_record(struct controller *c, const struct record *before);
void distribution_deinit(struct distribution *d);
/* Returns false if the member has to wait for its turn. */
bool distribution_send(struct controller *c, const struct watched_group *w, struct watched_member *m);

/* Starts a failover if the group needs one, and advances or ends the one in progress. */
void coordinator_run(struct controller *c, struct watched_group *w);
/* Call after an input to the group's failover that coordinator_run does not follow. */
void coordinator_note_due(struct controller *c, const struct watched_group *w);
/* Handles sentinel `from`'s request to fence primaries below `epoch`. */
void coordinator_fence(struct controller *c, struct watched_group *w, const char *from, uint64_t epoch);
/* Resets the timers that applied to the previous epoch. */
void coordinator_next_epoch(struct watched_group *w, const struct record_group *before,
                            const struct record_group *now);
void coordinator_end(struct watched_group *w);
/* Proposes RECORD_AWAITED, if the failover waits for newer files. */
void stops_note_wait(struct controller *c, struct watched_group *w);

/* These emit events, respectively: when a failover starts here, when it may have advanced, when the record
 * has a new epoch, and while members switch to the new primary. */
void report_begin(struct controller *c, struct watched_group *w);
void report_steps(struct controller *c, struct watched_group *w);
void report_promotion(struct controller *c, struct watched_group *w, const char *former);
void report_reconfiguration(struct controller *c, struct watched_group *w);
/* Emits +reboot and role-change events. Call it before `next` replaces the member's observed state. */
void report_observed_state(struct controller *c, struct watched_group *w, const struct watched_member *m,
                           const struct observed_state *next);

/* --- migration.c --- */
/* Whether the move or the plan has another id or state. */
bool migration_differs(const struct record *a, const struct record *b);
/* Call after c->record has been replaced, and after watch_record. */
void migration_record(struct controller *c, const struct record *before);

/* --- handover_gate.c. `target` is a member's id, or NULL for any. An obstacle is appended to `why` --- */
bool handover_is_admitted(const struct controller *c, const struct watched_group *w,
                          enum handover_cause cause, const char *target, struct buf *why);
/* Why a replica that has caught up is not ready to take over, in words that follow its name, or NULL. */
const char *handover_obstacle(const struct controller *c, const struct watched_member *m);
bool handover_has_successor(const struct controller *c, const struct watched_group *w, const char *target);
/* For these two, `why` may be NULL. */
bool handover_harms_operation(const struct controller *c, const struct watched_group *w,
                              enum handover_cause cause, struct buf *why);
bool handover_keeps_writes(const struct controller *c, const struct watched_member *successor,
                           struct buf *why);

/* --- standby.c --- */
void standby_heard(struct controller *c, const char *id);
/* Call after c->record has been replaced. */
void standby_record(struct controller *c, const struct record *before);
void standby_tick(struct controller *c);

/* --- round_trips.c, site_lag.c and homes.c --- */
void round_trips_sample(struct controller *c, const char *site, int64_t took_us);
/* What the member's distance adds to its lease, and to the silence after which it is down. */
int64_t round_trips_allowance_us(const struct controller *c, const struct watched_member *m);
/* The latest time as of which an extended renewal can count that was granted before this process began, or by
 * an earlier configuration. 0 in a deployment that has never had sites. */
int64_t round_trips_unknown_renewal_us(const struct controller *c);
void site_lag_tick(const struct controller *c, struct watched_group *w);
int64_t site_lag_us(const struct controller *c, const struct watched_member *m);
void homes_tick(struct controller *c, struct watched_group *w);
/* Like record_promote, and notes whether the primary is held outside its home. */
bool homes_promote(struct record *r, const struct record_promotion *p, bool is_requested, struct buf *why);

/* --- pins.c --- */
void pins_tick(struct controller *c);
/* Call after c->record has been replaced. */
void pins_record(struct controller *c, const struct record *before);

/* --- probe.c --- */
void probe_on_request(struct controller *c, const char *from, int64_t round, bool fresh,
                      struct slice abilities);
enum zone_support probe_zone_support(const struct controller *c, const char *id);
/* Whether the sentinel is known to run a release that cannot move the keys of a pin. */
bool probe_lacks_pin_moves(const struct controller *c, const char *id);
void probe_on_answer(struct controller *c, const char *from, int64_t round, uint64_t configuration,
                     struct slice disk, unsigned rejected_logins);
void probe_on_stored(struct controller *c, bool ok);

#endif
