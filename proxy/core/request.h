/* A request travels from a client, or from the proxy itself, to a server and back.
 *
 *      client ── queue, in reply order ──► request ◄── queue, in send order ── backend
 *
 * It is in at most one client's queue and one backend's queue, and is freed when it has left both.
 * Backends know nothing about clients; the request's creator supplies callbacks instead:
 *
 * - `piece` receives the reply as it arrives, so that a 100 MB bulk string is never buffered whole.
 *   Errors, and replies of requests without `piece`, are collected in `reply`.
 * - `done` runs once, when the reply is complete. It is NULL if the reply is no longer wanted.
 * - `ops` handles redirects and lost connections. */
#ifndef TORC_PROXY_REQUEST_H
#define TORC_PROXY_REQUEST_H

#include "common/base/buf.h"
#include "common/base/prefetch.h"
#include "common/commands/command.h"
#include "common/connection/added_fields.h"
#include "common/resp/resp_reply.h"
#include "proxy/core/thread.h"
#include <stdint.h>

struct backend;
struct client;
struct position_wait;

#define REQUEST_NO_PLACE UINT32_MAX

enum request_flags {
    REQUEST_QUEUED = 1 << 0,           /* in its client's queue */
    REQUEST_SENT = 1 << 1,             /* in a backend's queue, or parked for a resend */
    REQUEST_ANSWERED = 1 << 2,         /* `done` has run; any further reply bytes are dropped */
    REQUEST_PARTS = 1 << 3,            /* its owner holds it until its parts have been answered */
    REQUEST_PASSING = 1 << 4,          /* part of its reply was passed on, so no error can replace it */
    REQUEST_MUTE = 1 << 5,             /* its client wants no reply (CLIENT REPLY) */
    REQUEST_TELLS = 1 << 6,            /* its reply confirms subscriptions */
    REQUEST_PROBES = 1 << 7,           /* others wait until it has found its slot's owner (probe.h) */
    REQUEST_LEARNS_OWNER = 1 << 8,     /* not a probe, but its reply reveals the slot's owner */
    REQUEST_FAILED = 1 << 9,           /* the reply is an error made by the proxy, not by a server */
    REQUEST_MARKS = 1 << 10,           /* a marker: client_hooks.told runs when it leaves the queue */
    REQUEST_SCRIPT_SEARCHED = 1 << 11, /* its script has been searched for once (scripts.h) */
    REQUEST_RUNS_ALONE = 1 << 12,      /* it is first in its client's queue, and later commands wait for it */
    REQUEST_NEEDS_SHARE = 1 << 13,     /* a script, or it spans slots: see servers/backend_handshake.c */
    REQUEST_RUNS_SCRIPT = 1 << 14,     /* subject to require-script-checks; comes with REQUEST_NEEDS_SHARE */
    REQUEST_NAMED = 1 << 15,           /* it has a `name` */
};

/* What an unanswered request in a client's queue waits for (docs/internals/waiting.md). */
enum request_state {
    REQUEST_AWAITS_REPLY,   /* a server has it, or the proxy works on it */
    REQUEST_AWAITS_WRITES,  /* its client's earlier ones, in the signal queue (ordering/signal_queue.h) */
    REQUEST_AWAITS_OWNER,   /* of its slot, after a redirect (ordering/probe.h) */
    REQUEST_AWAITS_TURN,    /* in its client's detour (ordering/detour.h) */
    REQUEST_AWAITS_SHARD,   /* which is unavailable (ordering/outage.h) */
    REQUEST_AWAITS_LOCK,    /* of a transaction across shards, which may be stuck (ordering/outage.h) */
    REQUEST_AWAITS_INQUIRY, /* whether it has run, after its reply was lost (ordering/recovery.h) */
    REQUEST_STATES,
};

/* A request whose reply is lost this often may itself break its connections, or crash its servers. */
#define REQUEST_LOSSES_MAX 4

/* What a request keeps once its reply was lost (ordering/recovery.h). */
struct request_name {
    uint64_t sender, number; /* of its first attempt */
    int64_t first_sent_us;   /* by io_elapsed_us */
    bool precedes_write;     /* a later request of its client may write its keys */
    /* Of the latest attempt that was sent: */
    uint64_t connection;   /* the sender that must be fenced, or 0 */
    uint64_t absent_epoch; /* in which its shard has said that it has not run */
    char shard[TOPOLOGY_TEXT_MAX + 1];
};

struct request;

/* Called by the backend on which `r` was sent. */
struct request_ops {
    /* The server replied with an error that no script has made. Returns true if the request was taken over
     * and will be resent. */
    bool (*refused)(struct backend *b, struct request *r);
    /* The connection broke before the reply. Returns true if the request was taken over and will be
     * resent. */
    bool (*lost)(struct backend *b, struct request *r);
    /* A write is being sent to the shard with this upstream.bit. */
    void (*writes)(struct request *r, uint64_t bit);
    /* A request with REQUEST_PROBES or REQUEST_LEARNS_OWNER has been answered. */
    void (*probe_done)(struct thread *t, struct request *r);
};

struct request {
    uint32_t magic;
    uint16_t flags; /* enum request_flags */
    uint8_t redirects;
    bool spans : 1;         /* its keys are in several slots */
    bool may_have_run : 1;  /* its error may be a script's own (servers/script_errors.h), so it is final */
    bool fails_at_halt : 1; /* its owner resends it (ordering/skipped_requests.h) */
    bool skips_heat : 1;    /* its owner counts the traffic of its slots */
    bool begins_whole : 1;  /* a transaction's MULTI, or all of a request across shards */
    /* Its reply is collected, and reaches the client without these. */
    uint8_t misread_fields : ADDED_FIELD_BITS;
    struct request *next;   /* next in its client's queue */
    struct request *behind; /* next in its backend's queue */
    struct client *client;  /* used by client modules only; NULL: none, or it has left */
    struct request
        *whole;          /* of a part: the request in the client's queue, valid until the part is answered */
    uint64_t serial;     /* grows with each request of the thread; never 0 */
    uint64_t number;     /* among the requests of its backend, from 1 */
    uint64_t old_number; /* in its name of release 0.5.0, which a halt does not change */
    struct request_name *name; /* owned; NULL unless a reply to it was lost */
    const struct command_spec *spec;
    uint64_t text_at; /* position of its bytes in its backend's outlet */
    size_t text_len;
    size_t cost; /* bytes charged to its client while it is queued */
    int64_t sent_us;
    int64_t moved_us; /* time of its first redirect or wait; 0: there was none */
    struct buf reply;
    void (*piece)(struct request *r, const char *bytes, size_t len);
    void (*done)(struct request *r);     /* must not free r */
    const struct request_ops *ops;       /* NULL: errors and lost connections are final */
    void *owner;                         /* context for `done` */
    struct position_wait *position_wait; /* owned; its reply waits for the position (servers/positions.h) */
    struct postponement *postponement;   /* owned; its server has postponed the reply (servers/backend.c) */
    uint32_t part;                       /* for the owner: usually the index of a part */
    uint32_t place;         /* slot or ring position of its keys (router.h), or REQUEST_NO_PLACE */
    uint8_t losses;         /* how often it was sent in vain */
    uint8_t state : 6;      /* enum request_state */
    bool is_awaited : 1;    /* it waits without a limit, because of wait-for-keys */
    bool may_take : 1;      /* a list as its reply shows a worker (ordering/wait_for_keys.h) */
    uint16_t awaited_shard; /* valid in the states for a shard and an inquiry */
    uint32_t old_sender;    /* of the backend on which it last got a name of release 0.5.0, shortened */
};

/* Creates a request whose reply goes to `done`. request_release frees it. */
struct request *request_new(struct thread *t, const struct command_spec *spec,
                            void (*done)(struct request *r), void *owner);
void request_free(struct thread *t, struct request *r);
/* Frees the request if nothing holds it and it is either answered or without a client. */
static inline void request_release(struct thread *t, struct request *r) {
    if (r->flags & (REQUEST_QUEUED | REQUEST_SENT | REQUEST_PARTS)) return;
    if (r->client == NULL || r->flags & REQUEST_ANSWERED) request_free(t, r);
}
void requests_deinit(struct thread *t); /* frees the spare requests */

/* Hundreds are in flight, so the next one of a list is seldom in the cache. `r` may be NULL. */
static inline void request_prefetch(const struct request *r) {
    for (size_t at = 0; r && at < sizeof(*r); at += 64)
        prefetch((const char *)r + at);
}

/* The request that stands for `r` in a client's queue, if any does. */
static inline const struct request *request_whole(const struct request *r) {
    return r->whole ? r->whole : r;
}

/* A part sets the state of its whole. */
static inline void request_set_state(struct request *r, enum request_state state) {
    (r->whole ? r->whole : r)->state = state;
}

/* Does nothing if `from` has no name. */
void request_copy_name(struct request *to, const struct request *from);
void request_forget_name(struct request *r);
static inline int64_t request_name_age_ms(const struct thread *t, const struct request_name *name) {
    return (io_elapsed_us(t->io) - name->first_sent_us) / 1000 + 1;
}

/* Drops the backend's hold on an answered request. */
static inline void request_let_go(struct thread *t, struct request *r) {
    r->flags &= (uint16_t)~REQUEST_SENT;
    request_release(t, r);
}

/* Marks the reply as complete (in `reply`, or already passed on) and calls `done`. Later calls do nothing. */
void request_answer(struct thread *t, struct request *r);
/* Like request_answer, but replaces the reply with an error of the proxy ("ERR …", "CLUSTERDOWN …"). */
void request_fail(struct thread *t, struct request *r, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* A `done` callback that discards the reply. */
void request_ignore(struct request *r);

/* Copies the slices and their bytes into one allocation, which the caller frees with mem_free. */
struct slice *slices_copy(const struct slice *words, int count);

static inline bool request_has_error(const struct request *r, enum error_code code) {
    return resp_is_error(buf_slice(&r->reply), code);
}

#endif
