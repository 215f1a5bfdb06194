/* The guard: the part of a server that sentinels manage. The sentinels agree on a record that names the
 * primary of each group (common/record), and a managed server takes its role from that record alone.
 *
 *      GUARD ADOPT  ─► the record is stored ─► the server becomes primary, replica or unmanaged (roles.c)
 *      GUARD REFUSE ─► the fence is stored  ─► no new link to an earlier primary, and no reply as one
 *      GUARD WATCH  ─► the connection moves to the heartbeat thread (heartbeat.h)
 *
 * An unmanaged server has the GUARD commands and pays for nothing else. */
#ifndef TORC_GUARD_GUARD_H
#define TORC_GUARD_GUARD_H

#include "server/acl/acl.h"
#include "server/cluster/cluster.h"
#include "server/coordination/guard/announcer.h"
#include "server/coordination/guard/heartbeat.h"
#include "server/coordination/guard/state.h"
#include "server/coordination/guard/store.h"
#include "server/durability/promises.h"
#include "server/module/module.h"
#include "server/repl/repl.h"

/* All borrowed. */
struct guard_parts {
    struct io *io;
    struct logger *log;
    struct exec *exec;
    const struct acl *acl;
    struct keyspace *keyspace;
    struct repl *repl;
    struct cluster *cluster;
    struct persist *persist;
    struct aof *aof;
    const struct conf_files *files;
    const char *const *dir;
    int port;           /* at start; it tells the state files of servers in one folder apart */
    const char *run_id; /* INFO's run_id, which changes with each start */
    /* Called when the result of guard_acks has changed. */
    void (*acks_changed)(void *owner);
    /* Disconnects the clients of a demoted primary, so that they look for the new one. */
    void (*dismiss)(void *owner);
    /* Disconnects only the clients that wait for a reply or a message. */
    void (*dismiss_waiting)(void *owner);
    uint64_t (*next_session_id)(void *owner);              /* all present sessions have lower ids */
    void (*publish_hello)(void *owner, struct slice text); /* to this server's subscribers alone */
    /* Detaches a sentinel's connection from its session. `taken` receives the socket, or -1. */
    void (*give_away)(struct session *s, void (*taken)(void *arg, struct io_socket socket), void *arg);
    /* Starts or stops withholding replies that reveal data. If `fresh`, that includes the replies of this
     * turn; otherwise only those that were already withheld. `withheld_failed` replaces withheld replies
     * by an error. */
    void (*withhold)(void *owner, bool on, bool fresh);
    void (*withheld_failed)(void *owner, const char *error);
    void *owner;
};

#define GUARD_NO_EPOCH (-1)

struct guard;
/* A GUARD command whose reply waits for the disk. */
struct guard_waiter {
    uint64_t write; /* number of the store write that the reply waits for */
    void (*answer)(struct guard *g, struct session *s);
};

/* A command that waits until the sentinels have started or cancelled a plan of slot moves (plan_commands.c).
 */
struct plan_waiter {
    struct wait *wait; /* NULL: no command waits */
    char plan[PLAN_ID_LEN + 1],
        previous[PLAN_ID_LEN + 1]; /* the plan to start, and the record's at that time */
    struct buf destinations;       /* of a plan to start */
    bool cancels, like_redis, sent;
    unsigned count; /* of such commands so far; it makes the ids unique */
};

/* The lowest number of replicas that this server's configuration promises for a write (promised.c). */
struct guard_promised {
    unsigned replicas;
    /* In `epoch`, that many replicas must reach `owed_offset` before the number holds for all writes. */
    uint64_t epoch, owed_offset;
    bool satisfied;
};

/* What backup.c needs in order to decide when this server promises a new generation. */
struct guard_backup {
    int64_t since_us; /* when the server started or stored a new generation: silence counts from then */
    /* When it last promised, or started if that is later. */
    int64_t promised_us;
    uint64_t promised_in; /* its deployment at that time; the rebuild gives a clone another id */
    /* Per sentinel of the record: when a sentinel without a register last spoke from its address. 0: never.
     */
    int64_t replaced_us[RECORD_SENTINELS_MAX];
};

/* A failure of the disk, which a primary meets with a pause (disk_failure.c). */
struct disk_failure {
    bool is_known, pauses;
    int64_t until_us; /* the end of the pause, if the primary still has its lease then */
};

struct guard {
    struct guard_parts parts;
    struct guard_store store;
    struct wait_queue waiters; /* each owns a guard_waiter */
    struct plan_waiter plan_waiter;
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

    /* When it was replaced as the primary; 0 once it has caught up with its successor. Sessions below the id
     * were connected at that time. */
    int64_t replaced_us;
    uint64_t first_replica_session;

    int64_t promoted_us;    /* when its epoch as the primary began */
    uint64_t inherited_end; /* the offset behind the writes that this server had at its promotion */
    /* Called when the server has begun an epoch as the primary, before any held command runs; may be NULL. */
    void (*on_promotion)(void *owner);
    void *promotion_owner;
    uint64_t
        last_regular_snapshot; /* the number of the last one that began while the server had persistence */
    uint64_t stop_offset;      /* once it is stopping: where the writes in its files end; 0: not known */
    bool is_announcing;        /* the stop waits for `announced`, so that its last message leaves */
    struct io_timer announced;

    int acks; /* guard_acks as of the last record */
    struct guard_promised promised;

    int64_t last_write_us;    /* last write on its own initiative; limits retries on a failing disk */
    int64_t holding_since_us; /* since when commands have been held; 0: they are not */
    int64_t waiting_since_us; /* when the server last began to wait for its sentinels; 0: still loading */
    int64_t first_pong_us;    /* when it first replied PONG in that wait; 0: not yet */
    bool has_pong_hook;       /* readiness.c has added its hook */
    bool expects_decision;    /* a sentinel has made contact early in that wait */
    bool unavailable;         /* it serves no clients, and not just for the moment of a failover */
    bool has_store_failed;    /* at the last write, so the log has the warning */
    struct io_timer dismissal;
    struct folder_watch disk;
    struct disk_failure disk_failure;
    struct heartbeat heartbeat;
    struct announcer announcer;
    struct guard_backup backup;
    /* The result of guard_satisfied_version, and the stream offset that enough replicas must acknowledge
     * before it can advance to the current record. */
    uint64_t satisfied_version;
    uint64_t owed_offset;
    uint64_t handover_epoch; /* the epoch in which it requested a handover; 0: none */
    bool option_needs_lease; /* primary-needs-lease; if off, it replies without a lease, as Redis does */
    bool option_managed;     /* sentinel-managed; without a record, it serves no data */

    int64_t replicas_until_us; /* end of the lease that all replicas grant together */
    int64_t replicas_asked_us;
};

static inline bool guard_is_primary(const struct guard *g) {
    return guard_state_is_primary(g->state);
}

/* Call before the configuration is loaded. `g` is zero-initialised and outlives the conf. */
void guard_register_options(void *self, struct conf *conf);
/* Reads torc.guard, before the data is loaded. On failure it logs the reason, and the server must not
 * start. */
bool guard_start(struct guard *g, const struct guard_parts *parts);
/* Call when the data is loaded, before repl_ready. Notes files that are missing, or are another server's. */
void guard_check_files(struct guard *g);
/* Whether the server has save points or an append-only file. */
bool guard_persists(const struct guard *g);
/* Call once the data is loaded. The server then takes the role that the record gives it. */
void guard_ready(struct guard *g);
/* The three steps of a turn: before the requests, before replies are sent, and at the end. */
void guard_poll(struct guard *g);
void guard_check_lease(struct guard *g, bool ran); /* `ran`: this turn has run commands */
void guard_publish(struct guard *g);
/* Call at each tick, also on an unmanaged server. */
void guard_watch_disk(struct guard *g);
/* Asks the sentinels to promote another member (the one at host:port, if `host` is not NULL), or withdraws
 * that request. Both return NULL or an error reply. */
const char *guard_request_handover(void *guard, const char *host, int port);
const char *guard_cancel_handover(void *guard);
/* Whether it is the primary, is watched by a sentinel, and has a replica that could take over. */
bool guard_can_hand_over(const struct guard *g);
/* Whether it has only just been promoted, so that replicas which are not linked yet may be about to. */
bool guard_expects_replicas(const struct guard *g);
/* Whether it is a member that waits with less data than its files once had. */
bool guard_has_lost_files(const struct guard *g);
/* Call when shutdown begins. The server takes no new role from then on. */
void guard_begin_stop(void *self);
/* Call when the data files are complete at shutdown. Stores that the shutdown was clean. */
void guard_mark_clean_shutdown(struct guard *g);
/* Call until it returns true: a write of torc.guard or a connection may still be open. */
bool guard_stop(void *self);
void guard_deinit(struct guard *g);

/* Writes torc.guard to the new folder after CONFIG SET dir. */
void guard_follow_dir(struct guard *g);

/* The state that heartbeats, GUARD STATUS and INFO report. */
enum member_state guard_member_state(const struct guard *g);
/* How many replicas the record requires to have a write before it is acknowledged. With 0, only the
 * server's own configuration applies. */
int guard_acks(const struct guard *g);
/* Call when the options `promise` or min-replicas-ack (`for_all_keys`) may have changed. */
void guard_set_promises(struct guard *g, const struct promises *promises, int for_all_keys);

void guard_register_info(void *g, struct info_registry *registry);

/* The GUARD subcommands. Their module is the guard. */
extern const struct command_binding guard_bindings[];
/* CLUSTER MIGRATESLOTS, CLUSTER MIGRATION and related subcommands, with the same module. */
extern const struct command_binding guard_plan_bindings[];

extern const struct module guard_module; /* self: the guard */

#endif
