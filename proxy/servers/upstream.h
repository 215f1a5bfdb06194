/* An upstream is one server as one thread sees it: its address, health and statistics.
 *
 *      upstream ── backends (backend.h): its connections
 *               ├─ replicas, if it is a primary
 *               └─ health (health.h), and in a hashing pool its state on the ring (pool.h)
 *
 * It is identified by its address as configured or announced; a host name is resolved for each new
 * connection. A server that is promoted, or whose shard is renamed, keeps its upstream and its requests in
 * flight. */
#ifndef TORC_PROXY_UPSTREAM_H
#define TORC_PROXY_UPSTREAM_H

#include "common/base/list.h"
#include "common/metrics/slot_heat.h"
#include "common/net/lookup.h"
#include "proxy/core/position.h"
#include "proxy/core/thread.h"

static_assert(TOPOLOGY_TEXT_MAX <= LOOKUP_HOST_MAX, "an address that the map has can be looked up");

struct backend;
struct request;

/* The backend.conns_id of the connections that have sent CLIENT NO-TOUCH ON, for the clients that have. */
#define CONNS_NO_TOUCH ((1ull << CONNS_SIDE_SHIFT) - 1)

/* The top bits of a conns_id choose a side connection (ordering/detour.h). There are several, so that
 * a lock seldom delays a request that has left for another reason. */
#define CONNS_SIDE_SHIFT 56
#define CONNS_SIDES      31
/* The connection that no slow request holds up, for SCRIPT KILL and for PING. */
#define CONNS_URGENT    ((uint64_t)(CONNS_SIDES + 1) << CONNS_SIDE_SHIFT)
#define CONNS_INQUIRIES (2 * CONNS_URGENT) /* ordering/recovery.h */
static inline uint64_t conns_without_side(uint64_t conns_id) {
    return conns_id & ((1ull << CONNS_SIDE_SHIFT) - 1);
}
static inline uint64_t conns_side(uint64_t conns_id, uint32_t place) {
    return conns_without_side(conns_id) | (uint64_t)(1 + place % CONNS_SIDES) << CONNS_SIDE_SHIFT;
}
/* A second set of side connections, for redirected requests that may run long. */
static inline uint64_t conns_apart(uint64_t conns_id, uint32_t place) {
    return conns_side(conns_id, place) + CONNS_URGENT;
}
static inline bool conns_are_side(uint64_t conns_id) {
    return conns_id >> CONNS_SIDE_SHIFT;
}

/* State shared by all upstreams of a thread. */
struct traffic {
    struct link dirty;                 /* backends that have something to send */
    struct slot_heat heat;             /* traffic per slot */
    const struct topology *const *map; /* borrowed; the thread's current map */
    struct wave {                      /* the latest one (waves.h) */
        uint64_t number;
        unsigned awaited;  /* backends that have this number */
        int64_t active_us; /* when it was sent, or last got an answer */
        bool has_gathered; /* small batches have waited for a turn */
    } wave;
    /* The server has halted `b`, and run none of the requests that were in its queue. They are linked by
     * `behind`, keep REQUEST_SENT, and their bytes can be read back during the call. */
    void (*halted)(struct backend *b, struct request *skipped);
    /* `r` is about to fail, but stays in the queue of `b`, so the server may still run it. Returns false if
     * `b` must close instead, so that `r` can wait on. */
    bool (*times_out)(struct backend *b, const struct request *r);
    /* Whether what has come of the reply to `r` is kept back, so that `r` can outlast `b`. */
    bool (*collects)(const struct backend *b, const struct request *r);
    /* `r` is about to be sent on a backend that names_requests. */
    void (*names_request)(struct backend *b, struct request *r);
    /* The reply to a blocking command has arrived, and `r` is still first in its backend's queue. The call
     * may close that backend. */
    void (*unblocks)(struct request *r);
    /* The server has logged the request of b->caller, and asks for that client's address and name. */
    void (*logged)(struct backend *b, int64_t token);
};

#define UPSTREAM_SAMPLES 8
/* Round trips until the first reply on a new connection: TCP, TLS, the handshake and the request. */
#define UPSTREAM_FIRST_REPLY_TRIPS 4

struct position_sample {
    struct position position;
    int64_t asked_us;
};

/* How far a server's data has come. It is kept only for read-policy fresh and read-max-lag. */
struct upstream_progress {
    struct position latest;  /* what it told last (positions.c) */
    unsigned questions;      /* that it has not answered yet */
    int64_t silent_until_us; /* it does not know the question, and is not asked again before this time */
    unsigned misses;         /* reads in a row for which it had not caught up (ordering/fresh_reads.c) */
    int64_t spared_until_us; /* until then it gets only reads for which it is known to have */
    bool is_stalled;         /* it left reads unanswered, and has not told a position since */
    /* replica_lag.c */
    struct position_sample samples[UPSTREAM_SAMPLES]; /* a primary's, in a ring */
    unsigned newest;
    int64_t polled_us;
    int64_t complete_us; /* a replica has all writes up to this time; 0: not known */
};

struct upstream {
    uint32_t magic;
    struct thread *thread;
    struct traffic *traffic;
    char at[TOPOLOGY_TEXT_MAX + 1];
    char shard[TOPOLOGY_TEXT_MAX + 1]; /* the name of its shard */
    bool is_sentinel;                  /* a sentinel, which belongs to no shard */
    uint16_t number;                   /* of its shard in the map */
    uint64_t bit; /* its shard's bit in client.wrote; beyond 64 shards, bits are shared */

    struct io_addr addr; /* last resolved address; len 0: none yet */
    bool is_name;        /* `at` is a host name that needs a DNS lookup */
    struct lookup lookup;

    struct link backends;
    struct backend *usual;     /* cached shared connection for database 0 and RESP2 */
    struct backend *push_conn; /* the connection for subscriptions, or NULL */
    bool gossips;              /* it forwards published messages to other servers (subscriptions.c) */
    bool share_warned;         /* the log has said that it does not check scripts */
    bool declines_halts;       /* so it may refuse requests for several slots too */
    bool closing;              /* its connections are closing, and it is freed after them */

    /* Whether it is available. Only upstream.c writes these, and its functions below answer for them. */
    int64_t down_until_us; /* no connection is opened before this time */
    unsigned failures;     /* consecutive failed connection attempts */
    int64_t failed_us;     /* the latest of them */
    char down_why[160];
    int64_t role_awaited_us; /* since when it is down only for lack of its new role; 0: it is not */
    int64_t down_since_us;   /* 0: it is not down */
    int64_t last_down_us;    /* when it was last down, or has replaced a primary */
    int64_t slow_us;         /* the same, or when it was last awaited although it is silent */

    /* Private and coordinating connections (backend.h). */
    struct link spares; /* the idle ones, last used first */
    unsigned spare_count;
    int64_t
        uncoordinated_until_us; /* it has refused to coordinate, and is not asked again before this time */

    unsigned outstanding;                          /* number of requests in the queues of its backends */
    uint64_t requests, errors, connects, timeouts; /* for INFO */
    uint64_t requests_bytes, replies_bytes;
    uint64_t own_requests;     /* requests made by the proxy itself, such as health checks */
    int64_t pinged_us;         /* the latest PING on behalf of a slow request */
    int64_t silent_us;         /* the first of these since it last answered one; 0: none */
    bool refuses_pings;        /* the latest one has failed, or has shown that it serves nothing */
    int64_t answers_since_us;  /* since when it has answered these PINGs promptly; 0: it has not */
    struct backend *busy_conn; /* the shared connection that its busy script holds up, or NULL */
    char busy_error[160];      /* valid with busy_conn */
    int64_t left_us;           /* when it became unmapped; 0: the map names it */
    int64_t demoted_us;        /* when it stopped being a primary; 0: it is one, or never was */

    struct upstream *primary;                         /* NULL unless it is a replica */
    struct upstream *replicas[TOPOLOGY_REPLICAS_MAX]; /* owned; only a primary has any */
    unsigned replica_count;
    unsigned turn, weight;
    uint64_t name_hash;
    bool is_in_own_site;   /* the proxy has a site, and the server has the same */
    int64_t round_trip_us; /* what timeouts allow for the way to its site; 0 without sites */
    struct upstream_progress progress;

    /* What the server said about itself in the last handshake (identity.c). */
    struct {
        bool answered, has_guard, in_cluster;
        bool finds_scripts;                    /* it asks the other shards for a script that it lacks */
        bool is_loading;                       /* its files */
        bool keeps_receipts, numbers_requests; /* since release 0.5.0; since 0.6.0 */
        bool stepped_down;                     /* it is managed, and knows that it is not the primary */
        char member[RECORD_ID_LEN + 1], run[RECORD_ID_LEN + 1];
        bool was_member; /* it was a member when it last passed the check */
        bool warned;     /* the log has said that it denies the check */
    } identity;

    /* Health checks (health.c). */
    bool ejected, checking;
    bool sent_pong;      /* it answered the last check without an error */
    bool serves_nothing; /* it answered the last check with an error that data commands get too */
    struct {
        bool is_sent, has_passed;
        int64_t at_us;
        char refusal[200]; /* for /readyz; "": none */
    } test_read;
    enum upstream_resp3 {
        RESP3_UNKNOWN,
        RESP3_SPOKEN,
        RESP3_REFUSED
    } resp3;                               /* Redis before 6.0 has no HELLO */
    unsigned checks_failed, checks_passed; /* consecutive */
    int64_t check_us;                      /* when the last check began */
    uint64_t check_bytes;                  /* replies_bytes at that time */
    uint64_t latency_us;                   /* 0: not known */
    uint64_t ejections;

    /* Reports of the reads that it was spared (clients/routing/use_reports.c). */
    struct {
        enum upstream_eviction { EVICTION_BY_RECENCY, EVICTION_BY_FREQUENCY, EVICTION_IGNORES_USES } eviction;
        int64_t poll_us;     /* when it may be asked for its policy again */
        unsigned unanswered; /* TOUCH commands */
        bool has_refused;    /* the log has said that it denies TOUCH */
    } uses;

    /* Hashing pools (pool.c). */
    bool in_pool;
    unsigned requests_failed; /* consecutive */
    int64_t ejected_us, keys_us;
    bool counting, counted; /* DBSIZE is in flight; `keys` is valid */
    uint64_t keys;
    uint64_t restarts; /* hints_status.restarts at the last handshake */
};

/* `at` and `shard` are copied. Nothing is opened yet. */
struct upstream *upstream_create(struct thread *t, struct traffic *traffic, const char *at,
                                 const char *shard);
/* All connections of `u` and its replicas must be closed. */
void upstream_destroy(struct upstream **u);
void upstream_name(struct upstream *u, const char *shard, uint16_t number);

/* Formats "Shard 'one' at 127.0.0.1:7001" for the log, and returns `out`. */
#define UPSTREAM_TITLE_MAX (2 * TOPOLOGY_TEXT_MAX + 16)
const char *upstream_title(const struct upstream *u, char out[UPSTREAM_TITLE_MAX]);

/* Records a failed connection attempt. Further attempts wait for a time that grows with each failure. */
void upstream_note_down(struct upstream *u, const char *why);
void upstream_note_up(struct upstream *u);
/* An open connection has got a reply at this time. That outweighs the attempts that failed before it. */
void upstream_note_heard(struct upstream *u, int64_t heard_us);
/* Like upstream_note_down, for a server that lacks only the role that the sentinels gave it. */
void upstream_note_lacks_role(struct upstream *u, const char *why);
void upstream_note_promoted(struct upstream *u);
void upstream_note_slow(struct upstream *u); /* a request still waits for it, although it answers no check */
void upstream_retry_now(struct upstream *u);

/* Whether it can get no new connection just now. */
bool upstream_is_down(const struct upstream *u);
/* The states of a primary, each a part of the one before. `u` may be NULL.
 *
 *      unavailable   it is down, fails its health checks, or has not taken its role yet
 *      failed        and that is no step of a planned failover
 *      lost          and has lasted for request-timeout, not counting a restart, a failover or a long command
 */
bool upstream_is_unavailable(const struct upstream *u);
bool upstream_has_failed(const struct upstream *u);
bool upstream_is_lost(const struct upstream *u);
/* Whether it is about to take the role that the sentinels gave it. That is believed for request-timeout.
 * `u` may be NULL. */
bool upstream_awaits_role(const struct upstream *u);

/* Called from the thread's timer. */
void upstream_tend(struct upstream *u, int64_t now_us);

/* From when the wait of an unsent request counts, which has begun at `since_us`. The time in which `u` is
 * only slow does not count. `u` may be NULL. */
static inline int64_t upstream_wait_start_us(const struct upstream *u, int64_t since_us) {
    return u && u->slow_us > since_us ? u->slow_us : since_us;
}
/* Writes the error for a request that has got no connection to `u`, and returns `out`. `u` may be NULL. */
#define UPSTREAM_REFUSAL_MAX (2 * TOPOLOGY_TEXT_MAX + 200)
const char *upstream_refusal(const struct upstream *u, char out[UPSTREAM_REFUSAL_MAX]);

/* True if it has just refused to coordinate transactions across shards. */
bool upstream_cannot_coordinate(const struct upstream *u);
/* Appends the error for a request across shards that involves such a server. */
void upstream_explain_crossslot(const struct upstream *u, struct buf *out);

/* True if `u` is the server at `at`, by name or by resolved address: a MOVED may spell it differently. */
bool upstream_is_at(const struct upstream *u, const char *at, const struct io_addr *addr);

uint64_t upstream_hash(struct slice name); /* the same in every proxy process */

#endif
