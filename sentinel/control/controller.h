/* What one sentinel knows and decides, without its io: the register, the record in it, what is seen of all
 * servers, and the failovers that follow.
 *
 *      connections ──► heard, lost, answers, messages ──► controller ──► callbacks ──► connections
 *                                                          │      ▲
 *                                                          ▼      │
 *                                                       state on the disk
 *
 * The process owns connections, configuration, and the commands of SENTINEL; this is the rest. Callbacks come
 * from the functions here only, never later; they may call what only reads, and controller_change. */
#ifndef TORC_SENTINEL_CONTROLLER_H
#define TORC_SENTINEL_CONTROLLER_H

#include "common/record/record.h"
#include "sentinel/failover/failover.h"

struct controller;

struct controller_ops {
    /* Replace the stored state, durably; then call controller_stored. One at a time. */
    void (*store)(void *owner, struct slice state);
    /* To another sentinel, over whatever connection there is to it. It may be lost. `id` "": whoever answers
     * at this address. */
    void (*send)(void *owner, const char *id, const char *host, uint16_t port, struct slice message);
    /* The record changed: tell proxies and clients. `before` has version 0 at the first time. Members are
     * pushed it by `adopt`. */
    void (*record)(void *owner, const struct record *before, const struct record *now);

    /* To a member of a group: GUARD ADOPT <member-id> <record> with this text (what it needs of the record),
     * GUARD REFUSE, GUARD DETACH; the answers of the latter two go to controller_member_fenced and
     * controller_member_detached. */
    void (*adopt)(void *owner, const struct record_group *g, const struct record_member *m,
                  struct slice text);
    void (*fence)(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch);
    void (*detach)(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch);
    /* To a real Redis: REPLICAOF host port; `host` NULL: NO ONE. */
    void (*replicaof)(void *owner, const struct record_group *g, const struct record_member *m,
                      const char *host, uint16_t port);

    /* Events by the names of Redis Sentinel (+sdown, -sdown, +odown, +try-failover …), and
     * those for the log. `g` NULL: of no group. `more` has what follows the usual words; "": nothing.
     */
    void (*event)(void *owner, const char *name, const struct record_group *g, const struct record_member *m,
                  const char *more);
};

/* --- life --- */

/* `state` is what was stored last, empty at the very first start; `seed` is truly random. Other sentinels
 * reach this one at host:port. NULL: the state is damaged, for the reason appended to *error. */
struct controller *controller_create(const struct controller_ops *ops, void *owner, struct slice state,
                                     const char *host, uint16_t port, uint64_t seed, int64_t now_us,
                                     struct buf *error);
void controller_destroy(struct controller **c);
const char *controller_id(const struct controller *c);

/* Others reach it there from now on; the record follows. */
void controller_set_address(struct controller *c, const char *host, uint16_t port);

/* Begins a deployment with this record: its own founding text, which controller_bootstrap_record makes, after
 * the primary that is monitored has kept it (GUARD FOUND answers the same text). False: it belongs to one. */
void controller_bootstrap_record(const struct controller *c, struct buf *text);
bool controller_bootstrap(struct controller *c, struct slice text, int64_t now_us, struct buf *error);
/* Asks a sentinel to add this one, until it is a member: the way in when GUARD FOUND answers another's text.
 */
void controller_join(struct controller *c, const char *host, uint16_t port, int64_t now_us);
/* Why it is not a member yet, or not any more, in a sentence for the log; "": it is one. */
const char *controller_membership_problem(const struct controller *c);

/* --- what comes in --- */

void controller_stored(struct controller *c, bool ok, int64_t now_us);
/* A message of another sentinel, whose id the connection told. */
void controller_receive(struct controller *c, const char *id, struct slice message, int64_t now_us);
void controller_tick(struct controller *c, int64_t now_us);
int64_t controller_wakes_at(const struct controller *c);

/* A BEAT of a member, or what INFO of a real Redis says. What to answer a BEAT: */
struct controller_answer {
    enum { ANSWER_SEEN, ANSWER_RENEWED, ANSWER_FENCED } kind;
    uint64_t number; /* RENEWED: the configuration; REFUSED: the epoch */
};
struct controller_answer controller_member_observed(struct controller *c, const char *member_id,
                                                    const struct observed_state *observed, int64_t now_us);
/* What INFO of a Torc adds to its beats. It is no sign of life. */
void controller_set_priority(struct controller *c, const char *member_id, unsigned priority);
/* Its connection was refused or reset: that counts at once, where silence needs down-after-milliseconds. */
void controller_member_lost(struct controller *c, const char *member_id, int64_t now_us);

/* Answers to GUARD REFUSE (its highest epoch, and the time since it renewed a primary) and GUARD DETACH. */
void controller_member_fenced(struct controller *c, const char *member_id, uint64_t epoch, int64_t age_us,
                              int64_t now_us);
void controller_member_detached(struct controller *c, const char *member_id,
                                const struct member_position *data, int64_t now_us);

/* --- what users order --- */

/* Changes the record; several that wait are made together. `change` is one of sentinel/record/changes.h or
 * made of them. `done` is told once: NULL, or why not. */
typedef bool controller_change_fn(void *arg, struct record *r, struct buf *why);
typedef void controller_done_fn(void *arg, const char *why_not);
void controller_change(struct controller *c, controller_change_fn *change, controller_done_fn *done,
                       void *arg, int64_t timeout_us, int64_t now_us);
/* SENTINEL FAILOVER, FAILOVER, a primary's BYE. `target`: the member to promote; NULL: the best. False: not
 * now, for the reason appended to *why. */
bool controller_failover(struct controller *c, const char *group, enum failover_kind kind, const char *target,
                         int64_t now_us, struct buf *why);
/* FAILOVER ABORT: the primary is confirmed, unless a successor is proposed already. */
void controller_abort_failover(struct controller *c, const char *group, int64_t now_us);

/* --- what it knows --- */

const struct record *controller_record(const struct controller *c); /* version 0: none yet */
struct slice controller_record_text(const struct controller *c);
/* NULL: no such member. */
const struct observed_state *controller_observed_state(const struct controller *c, const char *member_id);
int64_t controller_last_heard_us(const struct controller *c, const char *member_id); /* 0: never */
bool controller_is_sdown(const struct controller *c, const char *member_id); /* as this sentinel sees it */
bool controller_is_odown(const struct controller *c, const char *group);     /* its primary, by the quorum */
bool controller_in_failover(const struct controller *c, const char *group);
/* The sentinel whose proposal made its primary; "": that is not known. */
const char *controller_promoter(const struct controller *c, const char *group);
/* Whether a majority of sentinels was heard from lately. */
bool controller_has_majority(const struct controller *c);

#endif
