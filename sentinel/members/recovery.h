/* Decides when this sentinel rebuilds the register from the servers, or leaves a register that was replaced.
 *
 *      no register, or an operator asks ─► survey ─► all servers would promise ─► promises ─► a new register
 *                                            │                                      │
 *                                            └─ join the sentinels that they name   └─ any refusal: survey again
 *
 *      a server has promised a higher generation ─► drop the register, take a new id ─► as above
 *
 * A survey changes nothing on the servers. It comes first because a promise disables the old sentinels, which
 * helps only if the rebuild can finish. */
#ifndef TORC_SENTINEL_RECOVERY_H
#define TORC_SENTINEL_RECOVERY_H

#include "sentinel/members/monitored.h"
#include "sentinel/members/survey.h"

/* This advice is appended to `rebuild_obstacle` (monitored.h). */
#define RECOVERY_ADVICE                                                                                      \
    "Start each missing server with its files. If it runs at another address, run 'torc-ctl recover "        \
    "HOST:PORT' "                                                                                            \
    "with that address. If it is lost for good, run 'torc-ctl recover', which says what is at risk."

/* An operator's request for a plan. */
struct recovery_request {
    enum rebuild_kind kind;
    bool overrules;                /* see struct rebuild */
    struct resp_credentials login; /* owns its strings; without a password, the groups' logins are used */
    struct host_port *addresses;   /* owned; servers to ask besides the known ones */
    unsigned address_count;
};

enum recovery_state {
    RECOVERY_SURVEYING, /* there is no plan yet */
    RECOVERY_WAITING,   /* a server has recently heard a majority of its sentinels */
    RECOVERY_BLOCKED,   /* no rebuild is possible; `plan` says why */
    RECOVERY_READY,     /* `plan` can be started */
    RECOVERY_PROMISING,
    RECOVERY_DONE,
};

struct recovery {
    struct monitored *monitored; /* borrowed, as is `peers` */
    struct peers *peers;
    struct survey survey;
    bool in_round;
    bool wide;        /* the round asks all servers; until then it asks one, to see whether that is needed */
    unsigned seed;    /* which monitored server is asked first */
    unsigned joins;   /* requests to join so far; they go to the recorded sentinels in turn */
    int64_t round_us; /* when the current round began, or when the next one may begin; 0: none is planned */
    int64_t warned_us;
    uint64_t takeovers; /* in the generation that has replaced this sentinel's register */

    struct recovery_request request;
    int64_t request_until_us; /* the request is dropped unless the operator polls; 0: there is none */
    enum recovery_state state;
    struct buf plan;
    struct findings forecast; /* of a takeover by `plan` */
    bool
        approved; /* the operator has accepted `plan`, and the next round that finds it unchanged starts it */
};

void recovery_init(struct recovery *r, struct monitored *monitored, struct peers *peers);
void recovery_tick(struct recovery *r); /* call on every tick */
void recovery_close(struct recovery *r);
/* Call on every tick after recovery_close, until it returns true. */
bool recovery_drain(struct recovery *r);
void recovery_deinit(struct recovery *r);

/* This sentinel's record or, while it has none, the newest one that its servers have reported. */
const struct record *recovery_known_record(struct recovery *r);

/* Starts to work out a plan, and takes the contents of `request`. Returns false while promises are being
 * collected. */
bool recovery_request(struct recovery *r, struct recovery_request *request);
void recovery_request_deinit(struct recovery_request *request);
/* Keeps the request alive. Returns false if there is none. */
bool recovery_poll(struct recovery *r);
uint64_t recovery_plan_digest(const struct recovery *r);
/* Accepts the plan with this digest. Returns false if that is not the current one. */
bool recovery_approve(struct recovery *r, uint64_t digest);
/* Joins the sentinel at host:port, whose register is of `generation`, unless this one's is as high. */
void recovery_join(struct recovery *r, struct generation generation, const char *host, uint16_t port);

#endif
