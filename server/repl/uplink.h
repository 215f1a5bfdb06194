/* The link to the primary that this server follows.
 *
 *      DOWN ─► LOOKING_UP ─► CONNECTING ─► GREETING ─► ASKING (PSYNC) ─┬─ +CONTINUE ──────────────► UP
 *       ▲                                                              └─ +FULLRESYNC ─► LOADING ─► UP
 *       └────────────── any failure, or silence: once more, at once and then each second ──────────┘
 *
 * UP: what arrives goes into the stream's backlog as it is, and is run from there (apply.h).
 * LOADING: the data that comes is read beside that which clients are served from (transfer.h). */
#ifndef TORC_REPL_UPLINK_H
#define TORC_REPL_UPLINK_H

#include "common/io/io_stream.h"
#include "common/net/tls.h"
#include "server/repl/apply.h"
#include "server/repl/membership.h"
#include "server/repl/options.h"
#include "server/repl/replicas.h"
#include "server/repl/transfer.h"

struct connection;

enum uplink_state {
    UPLINK_NONE, /* this is a primary */
    UPLINK_DOWN,
    UPLINK_LOOKING_UP,
    UPLINK_CONNECTING,
    UPLINK_HANDSHAKE,
    UPLINK_PSYNC,
    UPLINK_LOADING,
    UPLINK_UP,
    UPLINK_REFUSED, /* the primary came back empty: somebody has to say what to do */
};

struct uplink_parts {
    struct io *io;
    struct logger *log;
    struct keyspace *keyspace;
    struct persist *persist;
    struct repl_stream *stream;
    struct replicas *replicas;
    struct apply *apply;
    const struct repl_conf *conf;
    const struct repl_membership *membership;
    struct tls_options *tls;
    int (*port)(void *owner); /* where clients reach this server */
    void *port_owner;
    /* All data was replaced by another's: the append-only file has to begin anew. */
    void (*replaced)(void *owner);
    /* How much of the stream is on this server's disk; false: nothing is kept there. */
    bool (*durable)(void *owner, uint64_t *offset);
    void *owner;
};

struct uplink {
    struct uplink_parts parts; /* all borrowed */
    enum uplink_state state;
    char *host; /* owned; NULL: nobody is followed */
    int port;
    bool ordered;        /* to follow this primary, whatever it holds: by REPLICAOF, not by a file */
    bool hands_over;     /* FAILOVER: the one that we follow is asked to lead */
    bool rejected;       /* … and would not */
    bool named;          /* the primary was told which member of its group this is */
    uint64_t epoch;      /* of the primary that it links to, where that has any */
    int64_t asked_us;    /* no question of a primary that we have answered was asked later */
    uint64_t met_epoch;  /* of a primary that is further than our terms: they may follow; 0: none */
    int64_t patience_us; /* before the next try */
    uint64_t goal;       /* what its primary had when the link came up */
    struct connection *connection; /* owned; NULL: none */
    unsigned closing;              /* connections that are on their way out */
    struct io_timer retry;
    int64_t began_us;                /* of the state */
    int64_t heard_us, down_since_us; /* when something came last; since when it is not UP */
    char id[STREAM_ID_LEN + 1];      /* of the full sync under way */
    uint64_t offset;
    struct transfer transfer;
    bool loads_on; /* it can go on at once */
    bool async;    /* it brings a later state of what is served here */
    bool weighed;  /* whether it fits beside what is served is known … */
    bool bare;     /* … and it does not, so that is gone */
    uint64_t bytes_in, bytes_out, keys_loaded;
};

void uplink_init(struct uplink *u, const struct uplink_parts *parts);
void uplink_deinit(struct uplink *u);
/* Follows a primary from now on. `ordered`: a person said so. */
void uplink_follow(struct uplink *u, const char *host, int port, bool ordered);
void uplink_leave(struct uplink *u); /* follows nobody */
/* Stays a replica, without a link, until it is told whom to follow. */
void uplink_suspend(struct uplink *u);
/* Tries again at once, if it waits for that. */
void uplink_retry_now(struct uplink *u);
/* Ends the connection; it comes again at once. */
void uplink_drop(struct uplink *u, const char *why);
/* Whether the link has brought all that its primary had when it came up. */
static inline bool uplink_caught_up(const struct uplink *u) {
    return u->state == UPLINK_UP && u->parts.stream->applied >= u->goal;
}
/* Reads and runs what came, for at most about so long. */
void uplink_turn(struct uplink *u, int64_t budget_us);
/* Whether uplink_turn has something to do. */
bool uplink_has_work(const struct uplink *u);
void uplink_cron(struct uplink *u); /* each second */
/* False until the last connection is gone. */
bool uplink_stop(struct uplink *u);
const char *uplink_state_name(enum uplink_state state); /* as ROLE calls it */
/* Both ends of the connection, "?:0" without one. */
void uplink_addresses(const struct uplink *u, char *peer, char *local);

#endif
