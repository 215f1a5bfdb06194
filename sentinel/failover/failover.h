/* One group's failover, as one sentinel conducts it: a step function without io and clock.
 *
 *      begin ─► refusals ──────────► the lease's end ─► detach ──────► propose ─► a record of the next epoch
 *               of a majority of      400 ms after the   replicas drop  the one that has most
 *               sentinels and of F    last renewal       their links,
 *               replicas                                 tell what they have
 *
 * A refusal is a promise of "no renewal of, and no new link to, a primary below epoch e + 1". It is durable
 * and nothing lifts it but a record of that epoch. So a failover that began ends in one: with a replica as
 * primary, or with the old one confirmed, if that is alive and unbroken after all. Several sentinels may
 * conduct one at the same time: the register lets one of them win.
 *
 * A planned hand-over, once a majority of sentinels knows of it, asks the primary itself to refuse its epoch.
 * That stops it for good, without any lease that has to run out, and a replica that has all of its stream
 * follows it.
 *
 * Real Redis servers cannot refuse. They are promoted by what they said last, with Redis's promises. */
#ifndef TORC_SENTINEL_FAILOVER_H
#define TORC_SENTINEL_FAILOVER_H

#include "common/record/lease.h"
#include "common/record/record.h"
#include "sentinel/failover/observed_state.h"
#include "sentinel/record/promotion.h"

enum failover_kind {
    FAILOVER_UNPLANNED, /* the primary is down, or came back without its epoch */
    FAILOVER_PLANNED,   /* the primary is alive and hands over */
    FAILOVER_FORCED, /* as by DEATH, but whoever is there will do: an operator says that data may be lost */
};

struct failover;

struct failover_out {
    enum {
        FAILOVER_OUT_FENCE_SENTINEL, /* sentinel `to`: refuse `epoch` of this group, and say when you renewed
                                        it last */
        FAILOVER_OUT_FENCE_MEMBER,   /* member `to`: GUARD REFUSE <group> <epoch> */
        FAILOVER_OUT_DETACH,         /* member `to`: GUARD DETACH <group> <epoch> */
        FAILOVER_OUT_PROPOSE,        /* change the record by record_promote(promotion) */
        FAILOVER_OUT_END,            /* it is over; `why` if without a new primary */
    } kind;
    char to[RECORD_ID_LEN + 1];
    uint64_t epoch;
    struct record_promotion promotion;
    const char *why; /* a few words; NULL: the record has the next epoch */
};

/* `in_force_since_us`: of the register's configuration. `sights` are those of the group's members, in the
 * record's order. `target`: the member that a planned one should promote; NULL: the best. All are borrowed
 * for the call only. */
struct failover *failover_create(enum failover_kind kind, const struct record *r,
                                 const struct record_group *g, const struct observed_state *observed,
                                 const char *target, int64_t in_force_since_us, int64_t now_us);
void failover_destroy(struct failover **f);

/* Answers. `age_us`: how long before its answer it renewed a primary for the last time. Refusals of a higher
 * epoch count, too. */
void failover_sentinel_fenced(struct failover *f, const char *id, uint64_t epoch, int64_t age_us,
                              int64_t now_us);
void failover_member_fenced(struct failover *f, const char *id, uint64_t epoch, int64_t age_us,
                            int64_t now_us);
void failover_member_detached(struct failover *f, const char *id, const struct member_position *data,
                              int64_t now_us);
/* Whenever a member is heard. */
void failover_member_observed(struct failover *f, const char *id, const struct observed_state *observed,
                              int64_t now_us);
/* The proposal did not make it, or nobody knows: the record that is there now decides. */
void failover_record(struct failover *f, const struct record *r, int64_t now_us);
/* The primary is there after all: it is confirmed under the next epoch, which is the only way to give up.
 * False: it broke off, or a successor is proposed already. */
bool failover_confirm(struct failover *f, int64_t now_us);
void failover_tick(struct failover *f, int64_t now_us);
int64_t failover_wakes_at(const struct failover *f);
/* What is to be done now; false: nothing more. */
bool failover_next(struct failover *f, struct failover_out *out);

/* How far it is, for who tells of it: the sentinels' refusals are gathered, then the replicas' words. */
enum failover_stage { FAILOVER_FENCING, FAILOVER_SELECTING, FAILOVER_PROPOSING, FAILOVER_ENDED };
enum failover_stage failover_stage(const struct failover *f);
const char *failover_candidate(const struct failover *f); /* the member that is proposed; "": none yet */

#endif
