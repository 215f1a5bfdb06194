/* A client of the proxy: its input parsed into commands, its queue of requests, and its output.
 *
 *      on_recv ─► parse in place ─► dispatch ─► queue ─► (replies, in order) ─► outlet ─► stream
 *                    │ incomplete, or must wait
 *                    ▼
 *                  tail (owned copy; parsed again when the client resumes)
 *
 * If a command cannot start yet, its bytes stay in the tail and client.wait says why. It is dispatched again
 * when that wait ends. */
#ifndef TORC_PROXY_CLIENT_H
#define TORC_PROXY_CLIENT_H

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/connection/client_line.h"
#include "common/metrics/histogram.h"
#include "common/metrics/hot_keys.h"
#include "common/net/outlet.h"
#include "common/resp/resp_parser.h"
#include "proxy/clients/call_stats.h"
#include "proxy/clients/flight.h"
#include "proxy/core/request.h"
#include "proxy/servers/servers.h"

enum client_flags {
    CLIENT_NEEDS_AUTH = 1 << 0, /* ignored while no password is required: see client_needs_auth */
    CLIENT_CLOSE_WHEN_SENT = 1 << 1,
    CLIENT_EOF = 1 << 2,      /* has closed its sending side; its requests are still answered */
    CLIENT_GATHERS = 1 << 3,  /* its pipeline takes several round trips, whose replies leave together */
    CLIENT_DRAINS = 1 << 4,   /* the proxy stops, so further input is dropped (drain.h) */
    CLIENT_READONLY = 1 << 5, /* may be served by replicas */
    CLIENT_CLOSED = 1 << 6,
    CLIENT_MID_REPLY = 1 << 7,        /* its output ends with a partial reply, so pushes must wait */
    CLIENT_INPUT_DROPPED = 1 << 8,    /* has sent input that will not run */
    CLIENT_MONITORS = 1 << 9,         /* has sent MONITOR */
    CLIENT_MUTE = 1 << 10,            /* CLIENT REPLY OFF */
    CLIENT_SKIPS = 1 << 11,           /* CLIENT REPLY SKIP: the next command gets no reply */
    CLIENT_SKIPPING = 1 << 12,        /* the current command is the one that gets no reply */
    CLIENT_NO_EVICT = 1 << 13,        /* only shown by CLIENT LIST; has no other effect */
    CLIENT_NO_TOUCH = 1 << 14,        /* its reads do not count as uses */
    CLIENT_READWRITE = 1 << 15,       /* is served by primaries only */
    CLIENT_WAITS = 1 << 16,           /* waits in WAIT, WAITAOF, as a waiter, or for a shared change */
    CLIENT_HELD_UP = 1 << 17,         /* one of its requests waits long, so `outage` is in use */
    CLIENT_LOST = 1 << 18,            /* the connection on which it watched keys has broken */
    CLIENT_READS_LARGE_ARG = 1 << 19, /* the newest large argument is still being received */
    CLIENT_TARGET = 1 << 20,          /* is the target of another client's TRACKING REDIRECT */
    CLIENT_RESTRICTED = 1 << 21,      /* its commands need an ACL check (users/access.h) */
    CLIENT_IS_SHARED = 1 << 22,       /* has sent more while a request waited long: see wait_for_keys.h */
    CLIENT_OWN_CREDENTIALS = 1 << 23, /* its requests in flight run as its own user (dispatch.c) */
    CLIENT_WANTS_DEBUGGER = 1 << 24,  /* has sent SCRIPT DEBUG YES or SYNC: its EVAL commands are rejected */
    CLIENT_GONE = 1 << 26,         /* its connection has failed: its input is still run, its output dropped */
    CLIENT_DETOURS = 1 << 28,      /* has left a shared connection, until its queue is empty (detour.h) */
    CLIENT_REDIRECTS = 1 << 29,    /* has sent CLIENT CAPA redirect; only filters look at it */
    CLIENT_SENDS_AHEAD = 1u << 31, /* does not read, perhaps until it has sent a whole pipeline */
};

#define CLIENT_HELD_UP_US 200000 /* longer than the pause between two attempts of a request */

/* Why a client's next command has not started. */
enum client_wait {
    WAIT_NONE,
    WAIT_CAPACITY, /* until it is below the limits on requests and bytes in flight */
    WAIT_ORDER,    /* until its queue is empty (order.h) */
    /* The others are pauses, which last until client_resume. */
    WAIT_OVERDUE,   /* ordering/overdue.h */
    WAIT_ABANDONED, /* commands/admission/abandoned.h */
    WAIT_REPAIR,    /* of a pool's copies */
    WAIT_REGIONAL,  /* regional/admission.c */
    /* From here on, a client that closes loses its input, as in Redis. */
    WAIT_CLIENT_PAUSE,
    WAIT_USERS,   /* for the first user table */
    WAIT_MAP,     /* ordering/first_map.h */
    WAIT_DRAINED, /* for good (drain.h) */
};

struct abandonment;
struct access;
struct signal_queue;
struct own_writes;
struct hot_cache;
struct subscriber_counts;
struct backend;
struct batch;
struct acl_poller;
struct client;
struct clients;
struct credentials;
struct cut_cursors;
struct departure;
struct fieldsets;
struct fresh_client;
struct user_entry;
struct monitor;
struct overdue;
struct regional;
struct regional_client;
struct subscriber;
struct subscriptions;
struct tracker;
struct tracking;
struct transaction;
struct use_reports;
struct wait_queues;
struct waiter;

/* Callbacks into the modules above this one. The worker fills them in. */
struct client_hooks {
    void (*comes)(struct client *c); /* the client has connected */
    /* Dispatches a command whose raw bytes are `text`. Returns false if it has set client.wait instead. */
    bool (*run)(struct client *c, const struct resp_command *command, struct slice text);
    void (*idle)(struct client *c); /* its queue is empty and it holds a private connection */
    /* A request with REQUEST_TELLS or REQUEST_MARKS leaves the queue: all replies up to it are in the
     * output. */
    void (*told)(struct client *c, const struct request *r);
    /* With read-policy fresh or regional keys: a request leaves the queue, and its reply is sent next. */
    void (*replied)(struct client *c, const struct request *r);
    /* For a client with a tracker: whether the first reply must wait for its invalidations. */
    bool (*holds_reply)(struct client *c, const struct request *r);
    void (*leaves)(struct client *c);     /* it closes: other modules release their state for it */
    void (*may_depart)(struct client *c); /* departure_begin */
    void (*detours)(struct client *c);    /* detour_go_on */
    void (*releases)(struct client *c);   /* signal_queue_release */
    void (*rests)(struct client *c);      /* transaction_tend */
    void (*abandons)(struct client *c);   /* abandoned_reserve */
    /* Take over a command whose slots have parted in a move: across_run and waiters_block. */
    void (*run_across)(struct request *whole, struct slice text);
    void (*block_across)(struct request *whole, struct slice text);
    /* requeue_reply, for a recovered reply whose client has left. */
    void (*requeue)(struct clients *c, int db, const struct command_spec *spec, struct slice text,
                    struct slice reply);
};

/* Statistics of one command. */
struct command_stat {
    uint64_t calls, failed, usec;
    struct histogram took; /* from arrival to the reply's last byte */
};

/* All clients of one thread. */
struct clients {
    struct thread *thread;
    struct servers *servers;
    const struct client_hooks *hooks;
    const struct request_ops *ops; /* given to each of their requests: see redirect.h */
    struct map_listener listener;
    struct link all;
    size_t count;
    uint64_t next_id;
    int64_t tended_us;             /* time of the last timeout check */
    struct link ready;             /* clients with buffered input that may resume */
    struct link dirty;             /* clients with output to send */
    struct command_stat *commands; /* owned; indexed by command id */
    struct call_stats *calls;      /* owned */
    struct io_timer pause_end;
    int64_t paused_until_us; /* end of CLIENT PAUSE; 0: not paused */
    bool pauses_all;         /* the pause covers all commands, not only writes */
    bool awaits_first_map;   /* a client may have WAIT_MAP */
    struct link orphans;     /* requeue.c: blocked connections whose clients have left */
    size_t requeue_count;    /* requeue.c: its pushes, and waiters whose clients left during a try */
    struct map *probes;      /* probe.c: slots whose owner is being looked for */
    struct subscriptions *subscriptions;
    struct subscriber_counts *subscriber_counts;
    struct monitor *monitor;
    struct tracking *tracking;
    struct wait_queues *wait_queues;
    struct use_reports *use_reports;
    struct hot_cache *hot_cache;
    bool hot_cache_is_on, regional_is_on;
    struct regional *regional;              /* NULL until there are regional keys */
    struct access *access;                  /* users/access.h */
    struct acl_poller *acl_poller;          /* first thread only, else NULL */
    bool is_open;                           /* new clients are the default user and need no password */
    void *above;                            /* the thread's struct commands, for the hooks */
    int64_t watched_scripts_cross_until_us; /* transaction.c's */
    struct map script_proofs;               /* the cache of ordering/script_traits.h */
    struct hot_keys across_prefixes;        /* key prefixes of the requests across shards (across.c) */
};

/* What a command does with a key of wait-for-keys. */
enum queue_use {
    QUEUE_ADDS = 1,
    QUEUE_TAKES = 2,
    QUEUE_RUNS_SCRIPT = 4,
    QUEUE_MAY_TAKE = 8, /* the script's text is unknown */
};

/* A client's state for ordering/outage.h and ordering/wait_for_keys.h. */
struct client_outage {
    int64_t since_us;          /* when a request first met a failure; 0: none has */
    int64_t noted_us;          /* when the client was last found to be held up */
    uint64_t extended_serial;  /* of the request that retries alone */
    uint64_t bystander_shards; /* upstream.bit */
    size_t surveyed_bytes;     /* of the input in the tail */
    unsigned queue_uses;       /* QUEUE_ADDS and QUEUE_TAKES, of all its commands */
};

struct client {
    uint32_t magic;
    uint32_t flags; /* enum client_flags */
    struct io_stream stream;
    struct thread *thread;
    struct servers *servers;
    struct clients *clients;
    struct link all, ready, dirty;
    uint64_t id;
    uint64_t address_hash;
    int db;
    uint64_t conns_id;        /* its tracking connections (tracking_conns.h); 0: the common ones */
    uint64_t epoch;           /* servers.epoch at which its requests in flight were routed */
    uint64_t wrote;           /* union of upstream.bit of the shards that it wrote to */
    uint64_t unwaited_serial; /* of its first write that no WAIT has confirmed; 0: none */
    bool may_have_lost_write; /* a failover came after the reply to that write */
    enum client_wait wait;
    /* Requests in the order of their replies. All have REQUEST_QUEUED, `queued` counts them, and only the
     * first may write to `out`. */
    struct request *first, *last;
    unsigned queued;
    size_t queued_bytes; /* sum of the costs of the queued requests */
    /* With CLIENT_DETOURS: the oldest request of the detour, the newest one that may be resent on its side
     * connection, and the struct retry that wait for their turn. */
    uint64_t detour_serial, turn_serial;
    struct link detoured;
    struct {
        uint32_t choice;
        uint64_t timeouts;             /* of the thread, when it was chosen */
        int64_t busy_until_us;         /* a request that has timed out may stay there so long */
    } side;                            /* the side connections of its last detour */
    struct signal_queue *signal_queue; /* NULL while it would be empty */
    struct abandonment *abandonment;   /* owned by abandoned.c; mostly NULL */
    struct client_order order;
    struct outlet out;
    struct resp_parser parser;
    struct large_arg *large_arg; /* refcounted; large arguments of the current command, newest first */
    char *tail;                  /* owned; input that is not dispatched yet */
    size_t tail_pos, tail_len, tail_cap;
    int64_t created_us, active_us;
    struct client_traffic traffic; /* a large argument counts when it begins */
    struct io_timer late_flush;    /* with CLIENT_GATHERS: set while replies wait for the others */
    int64_t unread_us;             /* since when its output is over the soft limit; 0: it is not */
    const struct command_spec *last_command;
    struct client_outage outage;
    struct {
        int64_t since_us, until_us;
    } first_map;      /* ordering/first_map.h */
    bool is_admitted; /* its last command has passed the proxy's checks, and was not queued */
    struct {
        bool takes_mark, snapshot_only, functions_only;
    } sync;                          /* what it has said with REPLCONF */
    const struct user_entry *user;   /* in the thread's user table; NULL: the proxy's default user */
    const char *user_name;           /* borrowed */
    struct credentials *credentials; /* refcounted; NULL for the proxy's default user */
    bool has_internal_login;         /* that user has also given an internal password */
    bool has_logged_in;              /* once, even if a RESET has followed */
    struct client_names names;
    struct backend *own;             /* owned; its private connection while it blocks or watches */
    struct transaction *transaction; /* owned; NULL outside MULTI when no keys are watched */
    struct batch *batch;             /* owned by batch.c; NULL unless it has requests across shards */
    struct subscriber *subscriber;   /* owned by subscriptions.c; NULL: none */
    struct tracker *tracker;         /* owned by tracking.c; NULL: tracking is off */
    struct waiter *waiter;           /* owned by waiters.c; NULL unless it blocks on several shards */
    struct own_writes *own_writes;   /* owned by cache/hot_cache.c; NULL until the cache sees it */
    struct departure *departure; /* owned by departure.c; NULL unless it sends behind a blocking command */
    uint64_t blocked_serial;     /* of its latest request that was found to block (departure.h) */
    struct fresh_client *fresh;  /* owned by fresh_reads.c; NULL under other read policies */
    struct regional_client *regional; /* owned by regional/admission.c; NULL until it uses such a key */
    struct overdue *overdue;          /* owned by overdue.c; NULL unless a write has timed out */
    struct cut_cursors *cut_cursors;  /* owned; NULL until it scans */
    struct fieldsets *fieldsets;      /* owned; NULL until it uses HIMPORT */
    unsigned listens;                 /* number of subscriptions */
    size_t early_bytes;               /* bytes of messages that wait for the reply to their SUBSCRIBE */
    size_t stalled_bytes;             /* working memory of a long reply that it has stopped reading */
    struct buf pushes;                /* pushes that wait for the end of the first request's reply */
};

void client_open(struct clients *clients, int socket, bool encrypted);
/* Closes the client, either after its pending replies are sent or at once. */
void client_close(struct client *c, bool after_replies);

/* Creates a request whose reply is streamed to the client as it arrives. */
struct request *client_request(struct client *c, const struct command_spec *spec);
/* Appends a request to the client's queue. Replies leave in queue order. `cost` bytes count towards the
 * client's in-flight limit. */
void client_queue(struct client *c, struct request *r, size_t cost);
/* Moves answered requests from the front of the queue into the output. */
void client_advance(struct client *c);
/* Returns the writer for a reply that the proxy makes itself: the client's output if nothing is in flight,
 * otherwise a buffer that client_reply_end queues behind the other requests. */
struct resp_writer *client_reply_begin(struct client *c);
void client_reply_end(struct client *c);
void client_reply_ok(struct client *c);
void client_reply_error(struct client *c, const char *text);

/* Writes an out-of-band message. It is placed between two replies, never inside one. */
void client_push(struct client *c, const char *bytes, size_t len);
/* Like client_push, but behind the reply to the client's first request, which must exist. */
void client_push_after_reply(struct client *c, const char *bytes, size_t len);
/* Called once a second. Closes the client if it has timed out or exceeds its output buffer limit. */
void client_tend(struct client *c, int64_t now_us);

/* How the requests of a queue that is not empty travel by now. */
static inline enum via order_via(const struct client *c) {
    if (unlikely(c->order.is_repeated)) return VIA_REPEATED;
    if (unlikely(c->first->flags & REQUEST_RUNS_ALONE)) return c->batch ? VIA_BATCH : VIA_REPEATED;
    if (unlikely(c->own || c->flags & CLIENT_WAITS)) return VIA_PRIVATE;
    if (unlikely(c->flags & CLIENT_DETOURS)) return VIA_SIDE;
    return likely(c->epoch == c->servers->epoch) ? VIA_SHARED : VIA_OTHER;
}

/* The client's current request takes several steps, so later ones wait until its queue is empty. */
static inline void order_run_alone(struct client *c) {
    c->order.is_repeated = true;
}

void client_hold_up(struct client *c);
/* Ends CLIENT_HELD_UP if the client's requests have been flowing for `quiet_us`. */
void client_check_flow(struct client *c, int64_t quiet_us);
/* Receives some more input although the client waits, up to the limit of a pipeline. */
void client_read_ahead(struct client *c);

/* Ends a pause, if the client waits for this reason. */
void client_resume(struct client *c, enum client_wait reason);
static inline bool client_is_paused(const struct client *c) {
    return c->wait > WAIT_ORDER;
}

/* Formats the peer's address or ours ("127.0.0.1:50000") into `out`, which has IO_ADDR_TEXT_MAX bytes.
 * Returns `out`. */
char *client_addr(const struct client *c, bool peer, char *out);
/* True if the client must authenticate before it may run commands. */
bool client_needs_auth(const struct client *c);
/* Returns the credentials with which the current command must reach the server, or NULL for the proxy's
 * own. */
static inline struct credentials *client_credentials(const struct client *c) {
    return unlikely(c->flags & CLIENT_OWN_CREDENTIALS) ? c->credentials : NULL;
}
/* Its conns_id while tracking is off. */
static inline uint64_t client_untracked_conns(const struct client *c) {
    return c->flags & CLIENT_NO_TOUCH ? CONNS_NO_TOUCH : 0;
}
/* True while the client waits for the reply to a blocking command. */
bool client_blocks(const struct client *c);
/* True if that command is known to have found nothing at first. */
static inline bool client_has_blocked(const struct client *c) {
    return c->first && c->first->serial == c->blocked_serial;
}
/* Whether it has input that is not dispatched yet. */
static inline bool client_has_input(const struct client *c) {
    return c->tail_pos < c->tail_len || c->large_arg;
}
/* Whether it has ended its input, even if that event is still to come. Costs a system call. */
bool client_has_left(const struct client *c);
size_t client_bytes(const struct client *c); /* its memory use */

void client_touch_output(struct client *c); /* schedules a flush at the end of the turn */
void client_flush(struct client *c);
/* Has client_go_on called at the end of the turn. */
void client_wake(struct client *c);
/* Resumes parsing the input buffered in the tail, or goes on with a detour. */
void client_go_on(struct client *c);

/* For WAIT. `shards` is a union of upstream.bit. */
static inline void client_note_write(struct client *c, const struct request *whole, uint64_t shards) {
    c->wrote |= shards;
    if (unlikely(c->unwaited_serial == 0)) c->unwaited_serial = whole->serial;
}

#endif
