/* A request on its way: from a client, or from the proxy itself, to a server and back.
 *
 *      client ── queue, in the order of its replies ──► request ◄── queue, in the order sent ── backend
 *
 * Both queues hold it; it is freed when it has left both. Who made it says what is to happen to it:
 * connections to servers know no client.
 *
 * `piece` takes the reply as it comes, so that a bulk of 100 MB never lies here as a whole. Without it, and
 * of an error, the reply is gathered in `reply`.
 *
 * `done` runs when the reply is complete. NULL: nobody wants it any more.
 *
 * `way` says what else may become of it: MOVED, a server that breaks away. */
#ifndef TORC_PROXY_REQUEST_H
#define TORC_PROXY_REQUEST_H

#include "common/base/buf.h"
#include "common/commands/command.h"
#include "proxy/core/thread.h"
#include <stdint.h>

struct backend;
struct client;

#define REQUEST_NO_PLACE UINT32_MAX

enum request_flags {
    REQUEST_QUEUED = 1 << 0,       /* in its client's queue */
    REQUEST_SENT = 1 << 1,         /* in its backend's queue */
    REQUEST_ANSWERED = 1 << 2,     /* what else comes for it is dropped */
    REQUEST_PARTS = 1 << 3,        /* its parts are under way */
    REQUEST_PASSING = 1 << 4,      /* some of its reply went on: there can be no error of ours behind it */
    REQUEST_MUTE = 1 << 5,         /* its client wants no reply (CLIENT REPLY) */
    REQUEST_TELLS = 1 << 6,        /* its reply confirms subscriptions */
    REQUEST_PROBES = 1 << 7,       /* others wait until it has found the owner of its slot (probe.h) */
    REQUEST_LEARNS_OWNER = 1 << 8, /* nobody waits for it, but its answer tells who owns the slot */
    REQUEST_FAILED = 1 << 9,       /* the reply is an error of ours: no server said it */
    REQUEST_MARKS = 1 << 10,       /* no reply of its own: somebody is told when those before it are out */
    REQUEST_SCRIPT_SEARCHED = 1 << 11, /* its script was looked for (scripts.h) */
};

struct request;

/* By the connection that `r` was sent on. */
struct request_ops {
    /* An error came. True: it was no answer, and the reply is still to come from elsewhere. */
    bool (*refused)(struct backend *b, struct request *r);
    /* The connection broke before the reply. True: somebody else was asked. */
    bool (*lost)(struct backend *b, struct request *r);
    /* A write goes out to the shard with this bit (upstream.h). */
    void (*writes)(struct request *r, uint64_t bit);
    /* It leads, or learns, and is answered. */
    void (*probe_done)(struct thread *t, struct request *r);
};

struct request {
    uint32_t magic;
    uint16_t flags; /* enum request_flags */
    uint8_t redirects;
    uint8_t rank;           /* which of the place's copies it is for */
    struct request *next;   /* behind it in its client's queue */
    struct request *behind; /* behind it in its backend's queue */
    struct client *client;  /* who queued it, for the clients' modules; NULL: nobody, or gone */
    uint64_t serial;        /* the later it was made on its thread, the greater */
    const struct command_spec *spec;
    uint64_t text_at; /* where its bytes stand in its backend's outlet */
    size_t text_len;
    size_t cost; /* what its client is charged for it while it is queued */
    int64_t sent_us;
    int64_t moved_us; /* when a server first pointed at another one; 0: none did */
    struct buf reply;
    void (*piece)(struct request *r, const char *bytes, size_t len);
    void (*done)(struct request *r); /* must not free r */
    const struct request_ops *ops;   /* NULL: an error is an answer, and what is lost is lost */
    void *owner;                     /* of `done` */
    uint32_t part;                   /* which part of the owner's it is */
    uint32_t place;                  /* of its keys (router.h), or REQUEST_NO_PLACE */
};

/* A request whose reply goes to `done`; freed by request_release. */
struct request *request_new(struct thread *t, const struct command_spec *spec,
                            void (*done)(struct request *r), void *owner);
void request_free(struct thread *t, struct request *r);
/* Frees it if no queue holds it and it is answered or nobody's. */
static inline void request_release(struct thread *t, struct request *r) {
    if (r->flags & (REQUEST_QUEUED | REQUEST_SENT | REQUEST_PARTS)) return;
    if (r->client == NULL || r->flags & REQUEST_ANSWERED) request_free(t, r);
}
void requests_deinit(struct thread *t); /* those that are kept for reuse */

/* It is answered, and no backend's any more. */
static inline void request_let_go(struct thread *t, struct request *r) {
    r->flags &= (uint16_t)~REQUEST_SENT;
    request_release(t, r);
}

/* `reply` is complete, or was passed on. */
void request_answer(struct thread *t, struct request *r);
/* The same with an error of ours in the place of whatever came ("ERR …", "CLUSTERDOWN …"). */
void request_fail(struct thread *t, struct request *r, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* For `done`: what comes is of no interest. */
void request_ignore(struct request *r);

/* A copy of words in one allocation, with their bytes; the caller's to mem_free. */
struct slice *slices_copy(const struct slice *words, int count);

#endif
