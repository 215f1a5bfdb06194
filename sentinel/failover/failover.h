/* One group's failover, as run by one sentinel. It is a state machine without I/O or a clock.
 *
 *      fence ────────────► wait for the lease ─► detach ────────────► propose ─► record with epoch e + 1
 *      a majority of       until one lease has   replicas drop their  the member with
 *      sentinels, and the  passed since the      links and report     the most data
 *      replicas            last renewal          their positions
 *
 * A fence is the promise never to renew the lease of, or open a new link to, a primary of an epoch below e
 * + 1. Fences are durable and are never lifted, so a failover that has begun must end in a record with
 * epoch e + 1. That record either promotes a replica or confirms the old primary, if it has been running
 * all along. Several sentinels may run a failover at once; the register lets only one proposal win.
 *
 * A planned handover first informs a majority of sentinels and then asks the primary to fence its own
 * epoch. That stops the primary for good, so there is no lease to wait for. A replica that has its entire
 * replication stream is then promoted. If a change of the group aborts the handover, the caller begins it
 * again on the new record.
 *
 * A forced failover of a primary that still sends heartbeats begins as a handover, which loses nothing. If
 * the primary hangs, it goes on without the primary.
 *
 * Standby members take part in two cases only: as the target of a handover during a switch of sites, and in
 * a forced failover when crashes have left the others with less data. An automatic failover waits then.
 *
 * Real Redis servers cannot be fenced. They are chosen by their latest INFO, with only the guarantees of
 * Redis Sentinel. */
#ifndef TORC_SENTINEL_FAILOVER_H
#define TORC_SENTINEL_FAILOVER_H

#include "common/failover/lease.h"
#include "common/record/record.h"
#include "sentinel/failover/kind.h"
#include "sentinel/failover/observed_state.h"
#include "sentinel/failover/standby_wait.h"
#include "sentinel/record/promotion.h"

struct failover;

struct failover_out {
    enum {
        /* Ask sentinel `to` to fence below `epoch` and to report its last renewal. */
        FAILOVER_OUT_FENCE_SENTINEL,
        FAILOVER_OUT_FENCE_MEMBER, /* send GUARD REFUSE <group> <epoch> to member `to` */
        FAILOVER_OUT_DETACH,       /* send GUARD DETACH <group> <epoch> to member `to` */
        FAILOVER_OUT_PROPOSE,      /* submit record_promote(promotion) to the register */
        FAILOVER_OUT_END,          /* the failover has ended; see `why` */
    } kind;
    char to[RECORD_ID_LEN + 1];
    uint64_t epoch;
    struct record_promotion promotion;
    const char *why; /* END: why it was aborted, or NULL if the record has a later epoch */
    bool handover;   /* END: it was a planned handover, to member `to` or to any if that is "" */
};

/* Starts a failover. `configuration_since_us` comes from register_configuration_since. `observed` has one
 * entry per member, in the record's order. `target` names the member that a planned handover should
 * promote, or is NULL for the best one. All pointers are borrowed for the call only. */
struct failover *failover_create(enum failover_kind kind, const struct record *r,
                                 const struct record_group *g, const struct observed_state *observed,
                                 const struct last_heartbeat *last, const char *target,
                                 int64_t configuration_since_us, int64_t now_us);
void failover_destroy(struct failover **f);

/* Replies to the requests of failover_next. `age_us` is the time from the sender's last lease renewal to
 * its reply, and negative while an extension lasts. A fence at a higher epoch than requested counts too. */
void failover_sentinel_fenced(struct failover *f, const char *id, uint64_t epoch, int64_t age_us,
                              int64_t now_us);
void failover_member_fenced(struct failover *f, const char *id, uint64_t epoch, int64_t age_us,
                            int64_t now_us);
void failover_member_detached(struct failover *f, const char *id, const struct member_position *data,
                              int64_t now_us);
/* Call whenever a member's state is observed. */
void failover_member_observed(struct failover *f, const char *id, const struct observed_state *observed,
                              int64_t now_us);
/* Call with the replica-priority of each INFO, which is newer than what the last heartbeat came with. */
void failover_member_priority(struct failover *f, const char *id, unsigned priority);
/* Call with each new record. The record, not the result of the proposal, decides whether the failover has
 * ended. */
void failover_record(struct failover *f, const struct record *r, int64_t now_us);
/* Proposes to confirm the current primary in the next epoch, which is the only way to abandon a failover.
 * Returns false if that primary is down or has restarted, or if a proposal has already been made. */
bool failover_confirm(struct failover *f, int64_t now_us);
void failover_tick(struct failover *f, int64_t now_us);
int64_t failover_wakes_at(const struct failover *f);
/* Returns the next action in *out, or false if there is none. */
bool failover_next(struct failover *f, struct failover_out *out);

/* Progress, for event reporting. FENCING lasts until a majority of sentinels has fenced. */
enum failover_stage { FAILOVER_FENCING, FAILOVER_SELECTING, FAILOVER_PROPOSING, FAILOVER_ENDED };
enum failover_stage failover_stage(const struct failover *f);
enum failover_hold failover_hold(const struct failover *f);
const char *failover_candidate(const struct failover *f); /* the proposed member's id, or "" if none yet */

#endif
