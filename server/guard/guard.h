/* A server in the hands of sentinels: they agree on a record of who is primary (common/record), and the
 * server acts on nothing else.
 *
 *      GUARD ADOPT ─► record ─► kept on the disk ─► FREE, LEADING an epoch, or following who does
 *      GUARD REFUSE ─► kept ─► no link to an earlier primary any more, and no reply as one
 *      GUARD WATCH ─► heartbeat.h: a thread of its own that sentinels ask whether this server lives
 *
 * A server that nobody manages has none of it but the commands. */
#ifndef TORC_GUARD_GUARD_H
#define TORC_GUARD_GUARD_H

#include "server/cluster/cluster.h"
#include "server/guard/announcer.h"
#include "server/guard/heartbeat.h"
#include "server/guard/state.h"
#include "server/guard/store.h"
#include "server/repl/repl.h"

/* All borrowed. */
struct guard_parts {
    struct io *io;
    struct logger *log;
    struct exec *exec;
    struct keyspace *keyspace;
    struct repl *repl;
    struct cluster *cluster;
    struct persist *persist;
    struct aof *aof;
    const struct conf_files *files;
    const char *const *dir;
    const char *run_id; /* of INFO: another one after each start */
    /* So many replicas must have a write before it is acknowledged (guard_acks). */
    void (*acks_changed)(void *owner);
    /* This is no primary any more: its clients connect anew, and find the one that is. */
    void (*dismiss)(void *owner);
    /* This session's connection is a sentinel's: `taken` gets its socket, or -1. */
    void (*give_away)(struct session *s, void (*taken)(void *arg, struct io_socket socket), void *arg);
    /* Replies that tell of data wait: those of this turn, if `fresh`, and those that did before. What waits
     * may become an error. */
    void (*withhold)(void *owner, bool on, bool fresh);
    void (*withheld_failed)(void *owner, const char *error);
    void *owner;
};

#define GUARD_NO_EPOCH (-1)

struct guard;
struct guard_waiter {
    struct session *session; /* borrowed */
    uint64_t write;          /* of the keeper, that its answer waits for */
    void (*answer)(struct guard *g, struct session *s);
};

struct guard {
    struct guard_parts parts;
    struct guard_store store;
    struct guard_waiter *waiters; /* owned */
    unsigned waiter_count;
    struct record record; /* the record in force: always one that is on the disk */
    /* This server's group in `record`. Invariant: it is not NULL in a managed state. */
    const struct record_group *group;
    enum guard_state state; /* changed only by guard_state_change */
    /* The epoch in which it is the primary, or was until it was fenced. Invariants: it never decreases while
     * the server stays in its group; a primary's is the group's, and is not below the stored fence once that
     * has been applied. */
    uint64_t epoch;

    /* Facts about the data. They outlast changes of state. */
    bool data_complete;      /* it holds every write that this server ever acknowledged */
    int64_t caught_up_epoch; /* the last epoch in which it caught up with its primary, or GUARD_NO_EPOCH */

    /* Reasons why the stored record has not been applied, in any state. */
    bool deferred_by_script; /* a script has yielded; the record is applied when the script ends */
    bool server_stopping;    /* a record that is stored now takes effect at the next start */

    int acks; /* that clients wait for since the last record */

    int64_t tried_us; /* when it last wrote by itself: a disk that refuses is not asked in each turn */
    struct exec_gate gate;
    struct exec_hold hold;
    struct exec_observer observer;
    struct io_timer dismissal;
    struct heartbeat heartbeat;
    struct announcer announcer;
    uint64_t satisfied; /* version of the record up to which all that it acknowledged is held as asked … */
    uint64_t owed;      /* … and up to where in the stream that is still to come true */
    uint64_t leaving;   /* the epoch in which it asked for a successor; 0: it does not */
    bool option_needs_lease; /* the option: else it answers without one, as Redis does */

    int64_t replicas_until_us; /* the lease that all replicas give together */
    int64_t replicas_asked_us;
};

static inline bool guard_is_primary(const struct guard *g) {
    return guard_state_is_primary(g->state);
}

/* Before loading; `g` is zero-initialised and outlives the conf. */
void guard_register_options(struct guard *g, struct conf *conf);
/* Reads torc.guard, before the data is loaded. False: the reason was logged, the server must not start. */
bool guard_start(struct guard *g, const struct guard_parts *parts);
/* The data is there: takes the role that the record gives it. */
void guard_ready(struct guard *g);
/* Each turn: before the requests, before replies are sent, and at its end. */
void guard_poll(struct guard *g);
void guard_check_lease(struct guard *g, bool ran); /* ran: commands of this turn have */
void guard_publish(struct guard *g);
static inline void guard_turn_begin(struct guard *g) {
    if (unlikely(guard_state_is_managed(g->state))) guard_poll(g);
}
static inline void guard_before_replies(struct guard *g) {
    if (unlikely(guard_is_primary(g))) guard_check_lease(g, true);
}
static inline void guard_turn_end(struct guard *g) {
    if (unlikely(guard_state_is_managed(g->state))) guard_publish(g);
}
/* Asks the sentinels to give its role to another member, the one at that address if one is named; or no
 * longer. NULL, or why that cannot be. */
const char *guard_request_handover(void *guard, const char *host, int port);
const char *guard_cancel_handover(void *guard);
/* It leads, and sentinels watch it. */
bool guard_can_hand_over(const struct guard *g);
/* The server begins to end: it takes no other role any more. */
void guard_freeze_role(struct guard *g);
/* The files of this server are complete, and it ends. */
void guard_mark_clean_shutdown(struct guard *g);
/* False while the disk has something of it. */
bool guard_stop(struct guard *g);
void guard_deinit(struct guard *g);

/* CONFIG SET dir. */
void guard_follow_dir(struct guard *g);

enum member_state guard_member_state(const struct guard *g);
/* Replicas that must have a write before it is acknowledged; 0: the configuration alone says so. */
int guard_acks(const struct guard *g);

void guard_register_info(struct guard *g, struct info_registry *registry);

/* GUARD; module: the guard. */
extern const struct command_binding guard_bindings[];

#endif
