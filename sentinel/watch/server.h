/* The connections to one monitored server, and what they show about its health and role.
 *
 *      commands    GUARD STATUS, PING, INFO, and the controller's commands
 *      beats       GUARD WATCH (Torc only): the server sends BEAT ten times a second, even during a long turn
 *      hellos      SUBSCRIBE on a primary, to discover other sentinels; while a member is missing, on each
 *                  managed server of its group, to hear the member's announcement
 *      publisher   PUBLISH on the same; separate, because a primary without a lease holds PUBLISH back,
 *                  and the controller's commands must not wait behind it
 *
 * A Torc server that sends heartbeats is alive, however long its data thread is busy. For other servers,
 * silence counts from the first unanswered PING. A refused connection counts as a failure at once. Time
 * during which the sentinel itself was stalled never counts as silence. */
#ifndef TORC_SENTINEL_SERVER_H
#define TORC_SENTINEL_SERVER_H

#include "common/base/log.h"
#include "common/net/resp_client.h"
#include "common/protocol/own_requests.h"
#include "common/record/generation.h"
#include "sentinel/watch/info.h"
#include "sentinel/watch/settings.h"
#include "sentinel/watch/shared_copy.h"

#define SERVER_ERROR_MAX 160

#define BACKUP_UNKNOWN UINT64_MAX

struct server;

enum server_kind { SERVER_UNKNOWN, SERVER_TORC, SERVER_REDIS };

/* The contents of one heartbeat (BEAT). */
struct beat {
    uint64_t seq, epoch, version, offset;
    int64_t turn_ms, disk_wait_ms;
    bool disk_fails;   /* the server answers PING with MISCONF */
    uint64_t promised; /* replicas that its configuration promises for some writes; 0: none, or not sent */
    uint64_t moves;    /* enum move_support */
    bool moves_pins;   /* it can move the keys of a pin */
    bool obeys_zones;  /* it can demand another zone for `acks` */
    bool unlinked;     /* it says that it has no link to a primary */
    enum server_role role;
    char state[16];
    char run[SENTINEL_ID_LEN + 1]; /* run id of the process; "" if not sent */
};

struct watch_ops {
    void (*up)(struct server *s);                           /* connected, and its kind and id are known */
    void (*alive)(struct server *s);                        /* a valid reply to PING */
    void (*refused)(struct server *s);                      /* the connection was refused */
    void (*on_info_parsed)(struct server *s);               /* `info` was updated */
    void (*beats)(struct server *s);                        /* a new `beat`; reply with server_answer_beat */
    void (*on_bye)(struct server *s);                       /* BYE: it asks to be replaced */
    void (*on_stay)(struct server *s);                      /* STAY: it withdraws its BYE */
    void (*on_stopped)(struct server *s, struct slice end); /* STOPPED: common/failover/stops.h */
    void (*on_move)(struct server *s, struct slice report); /* MOVE: its part in a slot move */
    void (*on_pins)(struct server *s, struct slice report); /* common/record/pin_change.h */
    void (*on_migrate)(struct server *s, struct slice request);     /* MIGRATE: a client asks for a move */
    void (*on_hello_message)(struct server *s, struct slice hello); /* another sentinel's hello */
};

/* State shared by all monitored servers. */
struct watch {
    struct io *io;
    struct logger *log;
    struct resp_pool *pool;
    const struct watch_ops *ops;
    void *owner;
    const struct settings *settings;
    char id[SENTINEL_ID_LEN + 1]; /* this sentinel's id */
    int64_t stalled_us;           /* total time that the sentinel was stalled; only grows */
    int64_t round_trip_us;        /* the longest between two sites */
    bool wants_early_tick;        /* a connection was lost, so server_tick should run soon */
    /* Polling periods, adjustable with SENTINEL DEBUG. */
    int64_t info_period_ms, ping_period_ms;
};

struct server {
    uint32_t magic;
    struct watch *watch;
    struct link link;       /* in the list of active servers, or of leaving ones */
    struct link group_link; /* in group->servers, unless leaving */
    /* Must not be dereferenced once `leaving` is set: the group may be freed before the server has
     * drained. */
    struct group_settings *group;
    char host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
    struct resp_client commands, beats, hellos, publisher;
    bool wants_hellos, leaving;
    int64_t primary_us;                  /* since when the record names it primary; 0: it does not */
    int64_t handover_until_us;           /* after BYE: deadline for finding a successor; else 0 */
    char candidate[SENTINEL_ID_LEN + 1]; /* the successor named in BYE; "": any replica */
    enum server_kind kind;
    char id[SENTINEL_ID_LEN + 1];              /* member id in the record; "": not a member */
    char reported_id[SENTINEL_ID_LEN + 1];     /* member id that a Torc server reports; "": none */
    uint64_t reported_deployment;              /* from GUARD STATUS or INFO; 0: none, or it does not say */
    char reported_run_id[SENTINEL_ID_LEN + 1]; /* run id of the process that reported it */
    bool dropped;                              /* it reports that it was removed from its group */
    bool has_group;                            /* it reports that it is a member */
    int64_t recheck_us;                        /* when discovery asks again whether it is; 0: never */
    bool is_rechecked;
    uint64_t warned_deployment; /* the other deployment that the log has reported for it */
    int64_t searched_us;        /* when discovery last asked which server is at this address */
    bool is_located;            /* SENTINEL LOCATE has named this address, which is no member's yet */
    /* GUARD STATUS was answered on the current connection. An address can pass to another server, so the
     * identity is checked again after each connect. */
    bool identified;
    bool knows_generations;                   /* it is not Redis, nor of an older release */
    struct generation generation;             /* the highest that it has promised or stored */
    uint64_t backup_digest;                   /* of its backup of the record; 0: it has none */
    bool takes_deltas, takes_failure_reports; /* as GUARD STATUS announces */
    uint64_t failures_digest;                 /* of the last failure report that it was sent */
    int64_t failures_told_us;                 /* when that was; 0: not on this connection */
    bool unconfirmed; /* no reply to a heartbeat has confirmed its current record yet */

    /* Liveness. Times are on the watch_now_us clock; 0 means never. */
    int64_t ok_us, reply_us; /* last valid reply to PING, or heartbeat; last reply of any kind */
    int64_t found_us;        /* like `ok_us`, but only while the expected member answered */
    int64_t asked_us;        /* send time of the oldest unanswered PING; 0: none */
    int64_t last_ping_us;
    int64_t misconf_us; /* start of the current run of MISCONF replies */
    int64_t loading_us; /* start of the current run of LOADING replies */
    int64_t since_us;   /* when monitoring began */
    int64_t connect_us; /* last connection attempt, or its success */
    bool disk_fails;    /* it has answered MISCONF for down-after-milliseconds */
    bool refused;       /* the last connection attempt was refused */

    /* The error in the last reply to PING, to INFO, and to GUARD STATUS or GUARD PROBE; "": there was none.
     */
    char ping_error[SERVER_ERROR_MAX], info_error[SERVER_ERROR_MAX], guard_error[SERVER_ERROR_MAX];
    int64_t probed_us; /* when GUARD PROBE was last sent */
    bool probing;      /* its reply is outstanding */
    /* The server's longest wait for its disk, as heartbeats report it or GUARD PROBE shows it. The value is
     * kept for DISK_HANGS_MS. */
    int64_t recent_disk_wait_ms, recent_disk_wait_us;

    int64_t login_tested_us;      /* when AUTH was last repeated on the command connection */
    uint64_t login_tested_digest; /* shared.users_digest at that time */
    bool login_is_stale;          /* that AUTH was rejected, so only the open connections still work */

    int64_t timed_ping_us; /* when the PING was sent that measures the round trip; 0: none is under way */
    int64_t round_trip_us; /* its result, during `alive`; otherwise -1 */
    bool zone_is_reported; /* the controller has, or will get, the zone of an INFO since it became a member */
    int64_t info_us;       /* when INFO was last requested or received */
    struct server_info info;
    int64_t fast_info_until_us; /* until then, INFO is polled every second */

    struct shared_copy shared;

    struct beat beat; /* the latest heartbeat; valid while beat_us is not 0 */
    int64_t beat_us;
    /* The deadline for the first heartbeat, set once the server has accepted a connection; 0 before that. */
    int64_t first_beat_due_us;
};

struct server *server_create(struct watch *w, struct group_settings *group, const char *host, uint16_t port);
/* Marks the server as leaving and closes its connections. With `drain`, server_tick closes the command
 * connection only after the pending replies have arrived or timed out. The server may be destroyed once
 * server_is_drained returns true. */
void server_close(struct server *s, bool drain);
bool server_is_drained(const struct server *s);
void server_destroy(struct server **s);
/* Changes the server's address and reconnects. */
void server_move(struct server *s, const char *host, uint16_t port);
/* Closes all connections; the next tick reopens them with the current credentials. */
void server_reconnect(struct server *s);

/* Asks the server again for its identity and its INFO. The server must be up. */
void server_identify(struct server *s);

/* Opens connections and sends PING and INFO when due. Call on every tick. */
void server_tick(struct server *s);
static inline bool server_is_up(const struct server *s) {
    return resp_client_is_up(&s->commands) && s->identified;
}
/* Whether the server at this address is the member that the record expects, or reports no id and can
 * become that member. A Torc server can do so only if the recorded name is known to lead to it. */
static inline bool server_is_member(const struct server *s) {
    if (s->id[0] == '\0' || s->reported_id[0]) return s->id[0] && strcmp(s->reported_id, s->id) == 0;
    return s->kind != SERVER_TORC || !server_is_up(s) || !s->commands.reuses_address;
}
/* Whether the server is a member that has not answered at its recorded address for a while, so that it may
 * have moved. */
bool server_is_missing(const struct server *s);
/* Whether the member accepts connections, but has sent no heartbeat since it or this sentinel started. That
 * holds only for a limited time. */
bool server_awaits_first_beat(const struct server *s);
/* Whether the server is known to belong to another deployment than this one. */
static inline bool server_is_foreign(const struct server *s, uint64_t deployment) {
    return deployment && s->reported_deployment && s->reported_deployment != deployment;
}
/* The clock for failure detection: io's clock minus the time that the sentinel was stalled. */
static inline int64_t watch_now_us(const struct watch *w) {
    return io_now_us(w->io) - w->stalled_us;
}

/* The host to give to clients: the host name if announce-hostnames is on, else the resolved address.
 * Returns `s->host` or `out`, which has IO_ADDR_TEXT_MAX bytes. */
const char *server_announced_host(const struct server *s, char *out);
/* Publishes a hello on this server, if its publisher connection is up. */
void server_publish_hello(struct server *s, const char *text);
void server_answer_beat(struct server *s, const char *word, uint64_t number, uint64_t configuration,
                        int64_t extension_us);
/* Asks the server now for everything that the health checks read. */
void server_probe(struct server *s);
/* Has the server write to its disk, at most once a second. */
void server_test_disk(struct server *s);
static inline bool server_is_probing(const struct server *s) {
    return server_is_up(s) && s->commands.count > 0;
}
static inline bool server_rejects_login(const struct server *s) {
    return error_is(slice_of(s->ping_error), ERROR_NOAUTH);
}
/* Requests INFO now, and then every second for 15 seconds. */
void server_refresh_info(struct server *s);

#endif
