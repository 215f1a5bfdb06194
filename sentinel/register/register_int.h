/* The inside of one sentinel's part, for the files of this module and its tests.
 *
 *      register.c   what comes in and goes out, and the acceptor's answers
 *      proposer.c   one change after the other, attempt by attempt
 *      learner.c      the newest chosen value, and the way into the next configuration */
#ifndef TORC_REGISTER_INT_H
#define TORC_REGISTER_INT_H

#include "common/base/rng.h"
#include "sentinel/register/acceptor.h"
#include "sentinel/register/outbox.h"
#include "sentinel/register/register.h"

/*      register_change ─► RESTING ─► PREPARING ─► (PROBING) ─► ACCEPTING ─► IDLE
 *                            ▲           │            │             │
 *                            └───────────┴── refused, or no answer ─┘ */
struct proposer {
    enum { PROPOSER_IDLE, PROPOSER_RESTING, PROPOSER_PREPARING, PROPOSER_PROBING, PROPOSER_ACCEPTING } phase;
    register_change_fn *change; /* NULL: only to settle what is open */
    void *owner;
    uint64_t mark; /* of this change; the lowest bits count the runs of `change` */
    unsigned run;  /* the one whose value is in the ballot */
    bool open;     /* an own value may lie at some acceptor, and nobody knows whether it is chosen */
    enum register_result result; /* once the value of this ballot is chosen */
    unsigned attempts;
    int64_t deadline_us, due_us; /* of the change; of the phase */

    struct ballot ballot;
    unsigned answered, refused, ready; /* bits of members: this ballot's answers; PROBING: of the next ones */
    unsigned same;                     /* how many have accepted `best` */
    struct ballot best;
    struct register_value *found, *proposed; /* a reference each, or NULL */
};

struct register_node {
    struct acceptor acceptor;
    struct { /* the newest chosen value, in the acceptor's configuration */
        struct ballot ballot;
        struct register_value *value; /* NULL: this part is empty */
    } known;
    uint64_t news;
    struct proposer proposer;
    struct outbox outbox;

    uint64_t changed, storing, stored; /* numbers of states; storing 0: no write is under way */
    bool unsaved;                      /* `known` is newer than on the disk, which nobody waits for */

    struct rng rng;
    uint64_t seen;  /* the highest counter of a ballot */
    int64_t now_us; /* as it was told last */
    int64_t in_force_since_us, ask_us, settle_us;
    bool done; /* a result waits to be told */
    enum register_result result;
    unsigned run;
    struct buf message; /* lent to who sends it */
};

/* Sends `m`, whose deployment and configuration are filled in, once state `needs` is stored (0: at once). */
void part_send(struct register_node *r, const char *to, uint64_t needs, struct message *m);
void part_send_members(struct register_node *r, const struct register_members *to, struct message *m);

/* A chosen value, which is no seal. Moves into its configuration, if that is a later one. */
void part_learn(struct register_node *r, uint64_t configuration, const struct ballot *b,
                struct register_value *value, int64_t now_us);
/* Sends what is known to who asked, or is behind. */
void part_tell_known(struct register_node *r, const char *to);

void proposer_take(struct register_node *r, const char *from, const struct message *m, int64_t now_us);
void proposer_tick(struct register_node *r, int64_t now_us);
/* Begins anew, since the configuration is another one. */
void proposer_moved(struct register_node *r, int64_t now_us);
/* Begins without a change of its own, so that what lies about is chosen or gone. */
void proposer_settle(struct register_node *r, int64_t now_us);

#endif
