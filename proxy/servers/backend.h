/* Backends: connections to servers. An upstream has a shared one for each combination of database, protocol,
 * user and set of tracking connections (tracking_conns.h) in use, and other kinds on demand.
 *
 * Replies come in request order, so a queue is enough to match them. A connection is opened on first use:
 *
 *      DNS lookup ─► connect ─► handshake: AUTH, GUARD STATUS (identity.h), HELLO, SELECT ─► requests are sent
 *
 * If the server rejects a database or a protocol in the handshake, only the requests that needed it fail.
 * When a connection breaks, writes that were sent may have been executed, so they fail unless a receipt
 * tells their outcome (ordering/recovery.h). Until the next connection attempt is due, new requests
 * fail at once. */
#ifndef TORC_PROXY_BACKEND_H
#define TORC_PROXY_BACKEND_H

#include "common/net/outlet.h"
#include "common/protocol/verbs.h"
#include "common/resp/resp_reply.h"
#include "proxy/core/credentials.h"
#include "proxy/core/request.h"
#include "proxy/servers/upstream.h"

/* A silent connection is closed after this many request timeouts. Closing it sooner is unsafe: a stalled
 * server still has its requests, and would run them in any order with those of the next connection. */
#define BACKEND_SILENT_TIMES 10

#define BACKEND_LOST_ERROR "ERR shard '%s' at %s did not reply: %s; if it was a write it may have happened"

enum backend_state { BACKEND_RESOLVING, BACKEND_CONNECTING, BACKEND_UP, BACKEND_CLOSING };

enum backend_trait {
    BACKEND_IS_PRIVATE = 1,     /* has one owner at a time, whose requests fail together */
    BACKEND_SERVES_CLIENTS = 2, /* the slow log of its server names them */
    BACKEND_CANCELS = 4,        /* closing it cancels a request that its server holds */
    BACKEND_WAITS_LONG = 8,     /* stays open past request-timeout, for as long as its server answers PING */
    BACKEND_IS_TEMPORARY = 16,  /* is closed when it has not been used for a while */
};

/* The table of the kinds of connection. A kind is its set of traits. */
enum backend_kind {
    /* pipelines the requests of many clients, and halts at one that would delay the others */
    BACKEND_SHARED = BACKEND_SERVES_CLIENTS,
    /* takes the requests at which a shared one has halted */
    BACKEND_SIDE = BACKEND_SERVES_CLIENTS | BACKEND_CANCELS | BACKEND_WAITS_LONG | BACKEND_IS_TEMPORARY,
    /* belongs to a client while it blocks or watches keys */
    BACKEND_CLIENT = BACKEND_IS_PRIVATE | BACKEND_SERVES_CLIENTS | BACKEND_CANCELS,
    /* the same, while it runs a long read */
    BACKEND_QUERY = BACKEND_CLIENT | BACKEND_WAITS_LONG,
    /* runs a request across shards, so its server accepts keys of other shards */
    BACKEND_COORDINATING = BACKEND_CLIENT | BACKEND_IS_TEMPORARY,
    /* belongs to a module of the proxy, as for pushes */
    BACKEND_INTERNAL = BACKEND_IS_PRIVATE,
};

struct backend {
    uint32_t magic;
    uint8_t proto, state; /* 2 or 3; enum backend_state */
    uint8_t kind;         /* enum backend_kind */
    bool retired;         /* private, and its server was demoted: it closes once its requests are answered */
    bool unasked;         /* the value being scanned is a push */
    bool received;        /* the server has sent something */
    bool opened;          /* `stream` has been opened */
    bool allows_multi;    /* the server has accepted a MULTI on it */
    bool identifies; /* its handshake checks the server's identity, and only that marks the server as up */
    struct io_stream stream;
    struct upstream *upstream;
    struct outlet out;
    struct resp_scan scan;
    struct request *first, *last; /* unanswered requests, in the order of their bytes in `out` */
    struct link dirty, all;       /* in traffic.dirty; in upstream.backends */
    int db;
    struct credentials *credentials;  /* refcounted; the user that it is logged in as. NULL: the proxy's */
    int64_t used_us;                  /* last use */
    int64_t extra_us;                 /* that a coordinator has asked for, beyond request-timeout */
    uint64_t conns_id;                /* its set of tracking connections; 0: a common connection */
    uint64_t share_epoch, share_hash; /* the map of the last tell_share, and what that has said */
    uint64_t restarts;                /* upstream.restarts when it was opened */
    uint32_t introduction;            /* the version that a sentinel has got (map/introduction.h) */
    bool ignores_share;               /* the server did not understand the last tell_share */
    bool understands[VERB_COUNT];     /* the offers of the handshake that its server has accepted */
    bool tracks;                      /* CLIENT TRACKING is on */
    unsigned greetings;               /* unanswered handshake commands; requests wait until it is 0 */
    struct client *holder;            /* the one client of a private connection, or NULL */
    int64_t server_id;                /* CLIENT ID of a private connection; 0: not known yet */
    struct buf message; /* the push being received; with a holder, those before the next reply */
    size_t reply_bytes; /* bytes received of the first request's reply */
    void (*pushed)(struct backend *b, struct slice message); /* gets whole pushes; may be NULL */
    void (*broken)(struct backend *b); /* called when a private connection closes; may be NULL */
    void (*left)(struct backend *b);   /* called when a tracking connection closes; may be NULL */
    void *owner;                       /* context for the three callbacks */
    struct link spare;                 /* in upstream.spares */
    uint64_t uses;                     /* how often it was given back */
    struct buf watch_token;            /* names a private connection to other servers; empty: it has none */

    /* Requests that have left the queue because their replies wait for durability
     * (server/net/postponed_replies.c).
     */
    struct request *first_postponed, *last_postponed;
    int64_t postponements;

    /* The client of the latest reply, or NULL. It may have been freed, unless that reply has ended in the
     * bytes that are being read. */
    const struct client *caller;
    bool is_caller_current;

    /* Receipts (ordering/recovery.h). They apply if it understands VERB_SENDER. */
    uint64_t sender, requests;                   /* its id; the number of its latest request */
    uint64_t confirmed_requests, received_bytes; /* at the latest VERB_RECEIVED; since then */
    int64_t unconfirmed_us;                      /* since when a write may be unconfirmed; 0: none is */
    bool owes_confirmation;
    bool names_requests;                 /* its server has the receipts of release 0.5.0 instead */
    bool has_repeat, has_refused_repeat; /* a named request was queued; it must not be sent here */
    struct link doubts;                  /* inquiries that need receipts of requests that it has answered */
    int64_t heard_us;                    /* when its server last sent something */
    const char *why_closed;              /* valid in request_ops.lost */

    /* waves.c */
    bool is_local;
    uint64_t wave; /* the wave since which it has received nothing, or 0 */

    /* positions.c */
    bool owes_question;       /* a request of the next batch waits for the position */
    uint64_t question_end;    /* of the latest question, in `out` */
    struct position position; /* the latest answer on this connection */
    struct request *first_unsettled,
        *last_unsettled; /* their replies are complete, and wait for the next answer */
};

static inline bool backend_is_private(const struct backend *b) {
    return b->kind & BACKEND_IS_PRIVATE;
}

static inline bool backend_is_answered(const struct backend *b) {
    return b->first == NULL && b->first_postponed == NULL;
}

/* Returns the shared connection, opening it if needed. NULL means that the server is down; see
 * u->down_why. */
struct backend *backend_shared(struct upstream *u, int db, uint8_t proto);
struct backend *backend_shared_anyway(struct upstream *u, int db, uint8_t proto); /* even if it is ejected */
/* Shared connections of a tracking set, or logged in as a client's user (`as` is held; NULL means the
 * proxy's user). backend_find returns only open ones. Requests of clients go through backend_for_client
 * instead. */
struct backend *backend_find(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                             const struct credentials *as);
struct backend *backend_find_or_open(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                                     struct credentials *as);
struct backend *backend_find_or_open_anyway(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                                            struct credentials *as); /* even if it is ejected */
/* Returns a connection for `holder` (borrowed) alone, or NULL if the server is down. `as` is as above.
 * Release it with backend_give_back if it carries no state of the client, otherwise with backend_close. */
struct backend *backend_private(struct upstream *u, int db, uint8_t proto, struct credentials *as,
                                struct client *holder, void (*broken)(struct backend *b));
void backend_give_back(struct backend *b);
/* Like backend_private, for one request across shards. If the server cannot coordinate, the request is not
 * sent and fails with CROSSSLOT. */
struct backend *backend_coordinating(struct upstream *u, int db, uint8_t proto, struct credentials *as,
                                     void (*broken)(struct backend *b));
/* Makes the next EXEC on a coordinating connection depend on the watches of other connections. `tokens` are
 * their watch_token, separated by spaces. The next request is sent only if the server accepts them. */
void backend_name_watches(struct backend *b, struct slice tokens);
/* Switches a private connection to its client's new database or protocol. */
void backend_turn_to(struct backend *b, int db, uint8_t proto);
/* Opens a private RESP3 connection whose pushes go to `pushed`. Returns NULL if the server is down. */
struct backend *backend_for_pushes(struct upstream *u,
                                   void (*pushed)(struct backend *b, struct slice message),
                                   void (*broken)(struct backend *b));

/* Sends `r`. `text` is a complete request in multibulk form. */
void backend_send(struct backend *b, struct request *r, const char *text, size_t len);
void backend_send_words(struct backend *b, struct request *r, const struct slice *words, int count);
/* Sends a request that does not count as the load of clients. The request gets `owner` and `part`. */
void backend_ask(struct backend *b, void (*done)(struct request *r), void *owner, uint32_t part,
                 const struct slice *words, int count);
/* Resends `r` on `to`, copying its bytes from the outlet of `from`. */
void backend_send_on(struct backend *to, struct backend *from, struct request *r);
/* For request_ops.refused: whether the error is that of a former primary, so that its successor can run `r`.
 */
bool backend_refused_as_replica(const struct backend *b, const struct request *r);
/* Resends on `b` requests that its server has skipped. They are linked by `behind`, in their former order. */
void backend_repeat(struct backend *b, struct request *skipped);
/* Appends the bytes of `r` to `text`. */
void backend_read_back(struct backend *from, const struct request *r, struct buf *text);
/* Completes the first request with an empty reply, because a push has confirmed it. */
void backend_confirm(struct backend *b);
/* Closes the connection. Pending requests that cannot be rerouted fail with an error that names `why`. */
void backend_close(struct backend *b, const char *why);
/* Whether `r` is a blocking command, such as BLPOP, on its own connection `b`. */
bool backend_blocks(const struct backend *b, const struct request *r);
void backend_flush(struct backend *b); /* called at the end of a turn */

/* --- all connections of a server and its replicas --- */

/* Fails requests that have timed out, and closes connections that have been silent for much longer. */
void backends_expire(struct upstream *u, int64_t now_us);
bool backends_answered(const struct upstream *u); /* no request is in flight */
bool backends_drained(const struct upstream *u);  /* no connection or DNS lookup is left */
void backends_close(struct upstream *u);
/* Finds out whether an unavailable server is back, if an attempt is due and nothing else does that. */
void backends_probe(struct upstream *u);
void backends_send_to_shared(struct upstream *u, struct slice command); /* of this server alone */
void backends_end_all(struct upstream *u, const char *why); /* of this server alone, which stays in use */
/* Closes the server's private connections, so that their clients stop waiting for keys that have moved. */
void backends_end_private(struct upstream *u, const char *why);
/* The server has become a replica. Shared connections send READONLY, which it requires for reads. Private
 * ones are retired: the server's own replies tell whether their requests have run. */
void backends_demote(struct upstream *u, bool has_stepped_down);
/* The server has become a primary. Sends READWRITE, so that it refuses reads if it is
 * replaced in turn. */
void backends_promote(struct upstream *u);

/* Writes a command without queueing a request, for commands that a push confirms. */
void backend_write_words(struct backend *b, const struct slice *words, int count);
void backend_append_words(struct buf *out, const struct slice *words, int count);

/* Whether any byte of `r` may have reached the server. */
static inline bool backend_has_sent(const struct backend *b, const struct request *r) {
    return r->text_at < b->out.given;
}

#endif
