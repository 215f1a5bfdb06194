/* The controller makes all of a sentinel's decisions, without doing any I/O. It holds the register, the
 * record stored in it, the observed state of every server, and the failovers in progress.
 *
 *      connections ──► heartbeats, replies, messages ──► controller ──► callbacks ──► connections
 *                                                         │      ▲
 *                                                         ▼      │
 *                                                        state file
 *
 * The surrounding process owns the connections, the configuration and the SENTINEL commands. Callbacks run
 * only from within calls to the functions below. A callback may call the read-only functions and
 * controller_change. */
#ifndef TORC_SENTINEL_CONTROLLER_H
#define TORC_SENTINEL_CONTROLLER_H

#include "common/health/write_needs.h"
#include "common/record/record.h"
#include "common/sites/site_status.h"
#include "sentinel/failover/failover.h"
#include "sentinel/record/moves.h"

struct controller;

enum users_comparison {
    USERS_SAME,    /* or the members cannot tell, and no users are shared */
    USERS_PENDING, /* a member has not confirmed the latest shared users yet */
    USERS_DIFFER,
};

struct controller_ops {
    /* Replace the state file durably, then call controller_stored. Only one write is in progress at a
     * time. */
    void (*store)(void *owner, struct slice state);
    /* Send a message to another sentinel over any connection to it. The message may be lost. If `id` is
     * "", send it to the sentinel that listens at host:port. */
    void (*send)(void *owner, const char *id, const char *host, uint16_t port, struct slice message);
    /* The record has changed; notify proxies and clients. On the first call `before` has version 0.
     * Members receive the record through `adopt` instead. */
    void (*record)(void *owner, const struct record *before, const struct record *now);

    /* Send GUARD ADOPT <member-id> <text>, GUARD REFUSE or GUARD DETACH to a member. `text` is the
     * member's subset of the record, or a delta of it. Pass the replies of the last two to
     * controller_member_fenced and controller_member_detached. */
    void (*adopt)(void *owner, const struct record_group *g, const struct record_member *m,
                  struct slice text);
    void (*fence)(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch);
    void (*detach)(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch);
    /* Send REPLICAOF host port to a real Redis, or REPLICAOF NO ONE if `host` is NULL. */
    void (*replicaof)(void *owner, const struct record_group *g, const struct record_member *m,
                      const char *host, uint16_t port);

    /* Report an event: one of Redis Sentinel's (+sdown, -sdown, +odown, +try-failover …) or one meant only
     * for the log. `g` is NULL if it concerns no group. `more` is text to append to the standard fields,
     * or "". */
    void (*event)(void *owner, const char *name, const struct record_group *g, const struct record_member *m,
                  const char *more);

    /* Compare the ACL users of two members, by their ids. NULL if the members have no users. */
    enum users_comparison (*compare_users)(void *owner, const char *one, const char *other);
};

/* --- lifecycle --- */

/* `state` is the content of the state file, empty on the first start. `seed` must be truly random. Other
 * sentinels reach this one at host:port. If the state is corrupt, appends the reason to *error and returns
 * NULL. */
struct controller *controller_create(const struct controller_ops *ops, void *owner, struct slice state,
                                     const char *host, uint16_t port, uint64_t seed, int64_t now_us,
                                     struct buf *error);
void controller_destroy(struct controller **c);
const char *controller_id(const struct controller *c);

/* Changes the address at which other sentinels reach this one. The record is updated on a later tick. */
void controller_set_address(struct controller *c, const char *host, uint16_t port);

/* Starting a deployment takes two steps. controller_bootstrap_record builds the first record, which the
 * caller offers to the monitored primary with GUARD FOUND. If the primary replies with the same text, the
 * caller passes it to controller_bootstrap. That fails if this sentinel already belongs to a deployment. */
void controller_bootstrap_record(const struct controller *c, struct buf *text);
bool controller_bootstrap(struct controller *c, struct slice text, int64_t now_us, struct buf *error);
/* Asks the sentinel at host:port to add this one, and repeats that until it is a member. Used when GUARD
 * FOUND returns another sentinel's record. */
void controller_join(struct controller *c, const char *host, uint16_t port, int64_t now_us);
/* Whether this sentinel has ever been a member of its register. */
bool controller_has_register(const struct controller *c);
/* Drops the register, because a rebuild replaces it, and takes a new id: the old one stands for promises that
 * are now forgotten. The sentinel renews no lease from now on, and keeps its record until it has joined. */
void controller_abandon_register(struct controller *c, int64_t now_us);
/* A sentence for the log that says why this sentinel is not a member, or "" if it is one. */
const char *controller_membership_problem(const struct controller *c);

/* --- inputs --- */

void controller_stored(struct controller *c, bool ok, int64_t now_us);
/* Handles a message from another sentinel. `id` is the identity that its connection established. */
void controller_receive(struct controller *c, const char *id, struct slice message, int64_t now_us);
/* Whether a message from an unknown sentinel is meant for this one, and not for a former holder of its
 * address. */
bool controller_is_addressed(const struct controller *c, struct slice message);
void controller_tick(struct controller *c, int64_t now_us);
int64_t controller_wakes_at(const struct controller *c);
/* While all groups are well and nothing changes, the controller rests. It then asks for a tick only after
 * CONTROLLER_REST_US. That is longer than the interval of heartbeats, so the owner can tick when a heartbeat
 * arrives. */
#define CONTROLLER_REST_US 155000
bool controller_rests(const struct controller *c);
/* Ends the rest for a second, because something has happened that a tick may have to follow up. */
void controller_disturb(struct controller *c, int64_t now_us);

/* controller_member_observed takes a Torc server's BEAT or a real Redis's INFO, and returns this reply for
 * a BEAT. */
struct controller_answer {
    enum { ANSWER_SEEN, ANSWER_RENEWED, ANSWER_FENCED } kind;
    /* RENEWED: the configuration number; FENCED: the lowest epoch still renewed; SEEN: 1 if the member's
     * record is out of date */
    uint64_t number;
    int64_t extension_us; /* RENEWED: the renewal lasts this much longer than LEASE_US */
};
struct controller_answer controller_member_observed(struct controller *c, const char *member_id,
                                                    const struct observed_state *observed, int64_t now_us);
/* Sets a Torc server's replica-priority, which comes from INFO. This does not count as a sign of life. */
void controller_set_priority(struct controller *c, const char *member_id, unsigned priority);
/* While this sentinel is still connecting to a primary, its silence is no reason to vote for a failover. */
void controller_set_connecting(struct controller *c, const char *member_id, bool is_connecting);
/* The connection to a member was refused or reset. That marks it down at once, without waiting for
 * down-after-milliseconds. */
void controller_member_lost(struct controller *c, const char *member_id, int64_t now_us);

/* The member has rejected a delta, because its stored text is not the one that this sentinel has. */
void controller_member_needs_whole(struct controller *c, const char *member_id, int64_t now_us);
/* Replies to GUARD REFUSE (the member's fence epoch and the time since it last renewed a lease) and to
 * GUARD DETACH. */
void controller_member_fenced(struct controller *c, const char *member_id, uint64_t epoch, int64_t age_us,
                              int64_t now_us);
void controller_member_detached(struct controller *c, const char *member_id,
                                const struct member_position *data, int64_t now_us);

/* --- operator requests --- */

/* Queues a change of the record; queued changes are committed in batches. `change` is built from the
 * operations in sentinel/record/changes.h. `done` is called once, with NULL on success or else the reason. */
typedef bool controller_change_fn(void *arg, struct record *r, struct buf *why);
typedef void controller_done_fn(void *arg, const char *why_not);
void controller_change(struct controller *c, controller_change_fn *change, controller_done_fn *done,
                       void *arg, int64_t timeout_us, int64_t now_us);
/* Starts a failover for SENTINEL FAILOVER. `target` is the member to promote,
 * or NULL for the best one. If it cannot start, appends the reason to *why and returns false. */
bool controller_failover(struct controller *c, const char *group, enum failover_kind kind, const char *target,
                         int64_t now_us, struct buf *why);
/* SENTINEL RESET: drops the sentinels that are silent from the voters. At least three stay, and at least as
 * many as any group's quorum. */
void controller_drop_silent_sentinels(struct controller *c, int64_t now_us);
/* FAILOVER ABORT: confirms the current primary, unless a candidate has already been proposed. */
void controller_abort_failover(struct controller *c, const char *group, int64_t now_us);

/* --- queries --- */

const struct record *controller_record(const struct controller *c); /* has version 0 if there is none yet */
struct slice controller_record_text(const struct controller *c);
/* Like record_group on that record, but in constant time. */
const struct record_group *controller_group(const struct controller *c, const char *name);
/* Returns NULL if there is no such member. */
const struct observed_state *controller_observed_state(const struct controller *c, const char *member_id);
int64_t controller_last_heard_us(const struct controller *c, const char *member_id); /* 0 if never */
/* Down in this sentinel's view. */
bool controller_is_sdown(const struct controller *c, const char *member_id);
bool controller_is_odown(const struct controller *c, const char *group); /* a quorum sees its primary down */
bool controller_in_failover(const struct controller *c, const char *group);
enum failover_hold controller_hold(const struct controller *c, const char *group);
/* A primary has sent STOPPED, with the text of RECORD_STOPPED_AT. The sentinel should not end while it is
 * recording that. */
void controller_primary_stopped(struct controller *c, const char *group, struct slice text, int64_t now_us);
/* This sentinel is about to end, and may take the majority with it. Only the first call has an effect. */
void controller_prepare_stop(struct controller *c, int64_t now_us);
bool controller_is_recording_stops(const struct controller *c);
/* The time that needless failovers have added to the group's down-after-milliseconds (stalls.h). */
int64_t controller_extra_down_after_us(const struct controller *c, const char *group);
/* The id of the sentinel whose proposal chose the group's primary, or "" if unknown. */
const char *controller_promoter(const struct controller *c, const char *group);
/* Whether this sentinel has recently heard from a majority of sentinels, counting itself. */
bool controller_has_majority(const struct controller *c);
/* Whether it is in the record, and has not recently heard from a sentinel that comes before it there. */
bool controller_is_first(const struct controller *c);

/* --- planned handovers (handover_gate.c) --- */

enum handover_cause {
    HANDOVER_OPTIONAL,   /* a return home, or `torc-ctl spread`: it disturbs no operation */
    HANDOVER_REQUESTED,  /* SENTINEL FAILOVER, or a switch of sites: it ends no import or restore */
    HANDOVER_BY_PRIMARY, /* BYE: the primary stops in any case, or has checked its own operations for FAILOVER
                          */
};

/* Like controller_failover with FAILOVER_PLANNED, whose cause is HANDOVER_REQUESTED. */
bool controller_hand_over(struct controller *c, const char *group, enum handover_cause cause,
                          const char *target, int64_t now_us, struct buf *why);
/* Whether an optional handover to this recorded member could begin now, and leave its group able to write. */
bool controller_may_hand_over(const struct controller *c, const char *member_id, struct buf *why);
/* Call with each INFO of a member. It shows the long operations, and what the member's writes need. */
void controller_member_info(struct controller *c, const char *member_id, struct slice info);
/* If so, appends a clause that names the operation. */
bool controller_handover_ends_operation(const struct controller *c, const char *group, struct buf *why);
/* This recorded member as the primary, with the members that work now. */
struct write_prospect controller_write_prospect(const struct controller *c, const char *member_id);

/* --- the standby site (standby.c) --- */

/* Whether the record lists this sentinel at the standby site, where it does not vote. */
bool controller_is_standby(const struct controller *c);
/* Whether this voter has recently heard that sentinel of the standby site. */
bool controller_hears_standby(const struct controller *c, const char *id);
/* Anything but STANDBY_HAS_NO_MORE holds up the group's failover. */
enum standby_data controller_standby_data(const struct controller *c, const char *group);
/* For controller_change: lets the two sites change their roles, if the standby is ready for that. */
bool controller_switch_sites(const struct controller *c, struct record *r, struct buf *why);
const char *controller_site(const struct controller *c); /* this sentinel's, or "" */

/* --- pins (pins.c) --- */

/* Enters the change into `r`, for controller_change. Returns false and appends the reason if it cannot begin.
 */
bool controller_pins_begin(const struct controller *c, struct record *r, const struct pin_change *change,
                           struct buf *why);
/* Appends `<keys sent> <keys to send> [<what the change waits for>]`. */
void controller_pins_progress(const struct controller *c, struct buf *out);
/* Whether a change that can no longer be aborted is late. Appends ": " and what it waits for, if known. */
bool controller_pins_are_slow(const struct controller *c, struct buf *why);
/* A member has sent `PINS <text>` (common/record/pin_change.h). */
void controller_pins_reported(struct controller *c, const char *member_id, struct slice text, int64_t now_us);

/* --- the plan of slot moves (migration.c) --- */

/* Call on every tick. The wall clock only dates plans. */
void controller_plan_tick(struct controller *c, uint64_t wall_ms, int64_t now_us);
/* A member has sent `MOVE <text>` (common/record/move_line.h). */
void controller_move_reported(struct controller *c, const char *member_id, struct slice text, int64_t now_us);
/* A member has sent `MIGRATE <text>` to all sentinels, because a client asked it to:
 *
 *      start <plan id> <id of the plan in its record, or -> (<member id of a target> <slots>)…
 *      cancel <plan id>
 *
 * There is no reply. The member sees the result in the record, where a refused plan is a failed one. */
void controller_plan_requested(struct controller *c, struct slice text, int64_t now_us);

/* Changes of the record for controller_change. Starting also checks the releases and modes of the processes.
 * `force` gives up a move that cannot finish because one of its groups is down. */
bool controller_plan_start(const struct controller *c, struct record *r, const struct plan_request *request,
                           struct buf *why);
bool controller_plan_cancel(const struct controller *c, struct record *r, bool force, struct buf *why);

/* The latest reports about the record's move. A side that has not reported has PHASE_NONE. */
const struct move_evidence *controller_move_evidence(const struct controller *c);
/* Whether the plan has stood still for so long that it needs an operator. If so, appends what it waits for.
 */
bool controller_plan_is_stuck(const struct controller *c, struct buf *why);

/* --- proof that the voters work (probe.c) --- */

enum voter_state {
    VOTER_SILENT,     /* it has not answered */
    VOTER_OUTSIDE,    /* it is not a member of this sentinel's configuration */
    VOTER_DISK_FAILS, /* its last write failed, or hangs */
    VOTER_UNPROVED,   /* it sends other messages but no probes, as older releases do */
    VOTER_READY,
};

/* Starts a round. With `fresh`, every voter also tests its disk now. */
void controller_probe(struct controller *c, bool fresh, int64_t now_us);
/* Call on every tick. It starts a round each second, and tests this sentinel's disk every ten.
 * `rejected_logins` is passed on to the other sentinels in the answers to their rounds. */
void controller_probe_tick(struct controller *c, unsigned rejected_logins, int64_t now_us);
/* The `rejected_logins` in a sentinel's latest answer. */
unsigned controller_rejected_logins(const struct controller *c, const char *id);
/* What the answers to rounds that began at or after `since_us` say about a sentinel, which may be this one.
 */
enum voter_state controller_voter_state(const struct controller *c, const char *id, int64_t since_us);
/* Whether the final answer of this sentinel to a round since then may still arrive. */
bool controller_awaits_voter(const struct controller *c, const char *id, int64_t since_us);

/* --- sites --- */

/* Call on every tick. */
void controller_sites_tick(struct controller *c, int64_t now_us);
/* A member has answered a request after this time. */
void controller_member_round_trip(struct controller *c, const char *member_id, int64_t took_us);
void controller_site_statuses(const struct controller *c, struct site_statuses *out);
/* Why the primary of a group that has a home is elsewhere, as the end of a sentence. */
const char *controller_home_delay(const struct controller *c, const char *group);

/* --- zones --- */

/* The zone and site of this sentinel, and those in a member's fresh INFO. An invalid name counts as none. */
void controller_set_location(struct controller *c, struct slice zone, struct slice site);
void controller_member_location(struct controller *c, const char *member_id, struct slice zone,
                                struct slice site);
/* Call on every tick. It brings them into the record. */
void controller_zones_tick(struct controller *c, int64_t now_us);

/* Whether the release of a member or a sentinel can demand another zone for `acks`. */
enum zone_support { ZONES_UNKNOWN, ZONES_UNSUPPORTED, ZONES_SUPPORTED };
enum zone_support controller_zone_support(const struct controller *c, const char *id);
/* Whether all sentinels and all members of the group can. If not, it appends the reason. */
bool controller_can_demand_zones(const struct controller *c, const struct record *r,
                                 const struct record_group *g, struct buf *why);

#endif
