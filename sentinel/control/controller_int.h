/* The inside of a controller, for the files of this module and its tests.
 *
 *      controller.c   life, the stored state, messages between sentinels
 *      change_queue.c       changes of the record: those that wait are made together
 *      watch.c        what is seen of members, who is down, what they are to be told
 *      coordinator.c      failovers: when one begins, what it asks for, how it ends
 *      report.c       the events that tell of them */
#ifndef TORC_SENTINEL_CONTROLLER_INT_H
#define TORC_SENTINEL_CONTROLLER_INT_H

#include "common/base/map.h"
#include "common/base/rng.h"
#include "sentinel/control/controller.h"
#include "sentinel/register/register.h"

enum reconf { RECONF_DUE, RECONF_SENT, RECONF_IN_PROGRESS, RECONF_DONE };

struct watched_member {
    char id[RECORD_ID_LEN + 1];
    unsigned group, index; /* in the record */
    struct observed_state observed;
    int64_t heard_us;  /* last; at first, since when it is watched */
    int64_t pushed_us; /* when it was told the record, or whom to follow */
    int64_t behind_us; /* since when it is the primary, and has not begun its epoch; 0: it has */
    int64_t fenced_us; /* since when it is FENCED; 0: it is not */
    int64_t
        wrong_us; /* since when it is not as the record says, or the record not as it is; 0: all is well */
    bool heard, down;
    enum reconf reconf; /* what was told of its way to the new primary */
};

/* What was told of a group's latest failover. */
struct report {
    enum failover_stage stage;
    int64_t stuck_us; /* when it is told that it does not get on */
    enum { AWAITS_NOBODY, AWAITS_PRIMARY, AWAITS_REPLICAS } awaits;
    char former[RECORD_ID_LEN + 1];   /* the primary before */
    char promoter[RECORD_ID_LEN + 1]; /* the sentinel whose proposal was chosen */
};

struct watched_group {
    char name[RECORD_NAME_MAX + 1];
    struct watched_member **members; /* owned, in the record's order */
    unsigned member_count;
    uint64_t needs;                    /* the version of the record that its members must have */
    int64_t down_after_us, timeout_us; /* its settings */
    int64_t told_us;
    int64_t promoted_us; /* when its epoch was heard of */
    struct report report;
    unsigned quorum;
    uint64_t refused; /* primaries below are renewed no more; stored */
    int64_t refused_us, renewed_us;
    int64_t down_since_us;                /* the quorum agrees on it; 0: it does not */
    uint64_t votes[RECORD_SENTINELS_MAX]; /* by the record's order: the epoch whose primary that sentinel
                                             finds down */
    struct failover *failover;            /* that this sentinel conducts; or NULL */
    unsigned streak;                      /* failovers that came soon after each other */
    int64_t rests_us;  /* until then no other one begins: who does not get well is not shaken all the time */
    int64_t others_us; /* until then others are given time to conduct one */
    bool ordered;      /* by a user, whoever is down */
    bool settling;     /* a small change of the group is on its way */
};

struct pending_change {
    controller_change_fn *change;
    controller_done_fn *done;
    void *arg;
    int64_t deadline_us;
    uint64_t made; /* by which runs, as bits */
    struct buf why;
};

struct held_message { /* an answer that promises a refusal, until that is stored */
    uint64_t needs;
    char to[RECORD_ID_LEN + 1];
    struct buf text;
};

struct controller {
    const struct controller_ops *ops;
    void *owner;
    struct register_node *part;
    struct rng rng;
    int64_t now_us, swept_us, started_us;
    char host[RECORD_HOST_MAX + 1];
    uint16_t port;

    struct record record;
    struct buf text;
    uint64_t news;                /* of the register, that `record` was read from */
    struct watched_group *groups; /* owned, in the record's order */
    unsigned group_count;
    struct map members; /* id -> struct watched_member, owned */
    int64_t sentinels_heard_us[RECORD_SENTINELS_MAX];

    struct pending_change *pending; /* owned; the first `begun` are in the register's hands */
    unsigned pending_count, begun, run;

    struct buf part_state; /* the register's part as it was stored last */
    uint64_t changed, storing, stored;
    bool is_storing, part_storing;
    int64_t store_us;          /* not before */
    bool ending;               /* nobody is told anything any more */
    bool began;                /* the first record was told */
    unsigned inside;           /* calls that are under way */
    struct held_message *held; /* owned */
    unsigned held_count;

    char join_host[RECORD_HOST_MAX + 1];
    uint16_t join_port;
    int64_t join_us;
    struct buf trouble;
};

/* Around all that takes something in. The outermost end does what follows: messages, results, a newer record,
 * a store. So nothing changes under the feet of who is inside, whatever callbacks ask for. */
void controller_enter(struct controller *c, int64_t now_us);
void controller_leave(struct controller *c);
/* Sends a line to another sentinel, once state `needs` is stored (0: at once). */
void controller_send_line(struct controller *c, const char *to, uint64_t needs, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
void controller_broadcast_line(struct controller *c, const char *line);
int controller_own_index(const struct controller *c); /* among the sentinels of the record; -1: not there */

/* As controller_change, from inside. */
void ledger_add(struct controller *c, controller_change_fn *change, controller_done_fn *done, void *arg,
                int64_t timeout_us);
void ledger_done(struct controller *c, enum register_result result, unsigned run);
void ledger_tick(struct controller *c);

void watch_record(struct controller *c, const struct record *before); /* c->record is another one */
void watch_deinit(struct controller *c);
void watch_tick(struct controller *c);
struct watched_group *watch_group(const struct controller *c, const char *name);
/* Another sentinel finds the primary of an epoch down, or (0) up again. */
void watch_vote(struct controller *c, struct watched_group *w, const char *from, uint64_t epoch);
const struct record_group *watch_record_group(const struct controller *c, const struct watched_group *w);
struct watched_member *watch_primary(const struct controller *c, const struct watched_group *w);
/* Whether a real Redis follows somebody else than the record says. */
bool watch_is_astray(const struct controller *c, const struct watched_group *w,
                     const struct watched_member *m);
/* How long this sentinel lets others go first, so that mostly one does what all could do. */
int64_t watch_turn_us(const struct controller *c);

/* Looks whether a failover is to begin, to end or to go on. */
void conduct(struct controller *c, struct watched_group *w);
/* Another sentinel asks to refuse primaries below an epoch. */
void conduct_refuse(struct controller *c, struct watched_group *w, const char *from, uint64_t epoch);
/* What was waited for concerned the epoch before. */
void conduct_next_epoch(struct watched_group *w, const struct record_group *before,
                        const struct record_group *now);
void conduct_end(struct watched_group *w);

/* A failover begins here; it may have got further; the record has the next epoch; members may have followed
 * that. */
void report_begin(struct controller *c, struct watched_group *w);
void report_steps(struct controller *c, struct watched_group *w);
void report_promotion(struct controller *c, struct watched_group *w, const char *former);
void report_aftermath(struct controller *c, struct watched_group *w);
/* Before a member's sight is replaced by the next. */
void report_observed_state(struct controller *c, struct watched_group *w, const struct watched_member *m,
                           const struct observed_state *next);

#endif
