/* A connection for a few questions: from a sentinel to a server or its peers, or to a sentinel.
 *
 *      caller_open ─► look the name up ─► connect ─► AUTH ─► up ── caller_ask ─► … ─► answer(reply)
 *                            └───────────────┴─────────┴─────► down: every question is answered by nothing
 *
 * Questions leave at once and are answered in their order. Who opened it is told when it is up and when it is
 * not, and opens it again when he likes. The memory stays where it is until `caller_is_quiet`. */
#ifndef TORC_NET_CALLER_H
#define TORC_NET_CALLER_H

#include "common/net/lookup.h"
#include "common/net/outlet.h"
#include "common/net/tls.h"
#include "common/resp/resp_reply.h"

/* `reply` is a whole one, borrowed; ptr NULL: it will not come. */
typedef void (*caller_answer)(void *owner, struct slice reply);

struct caller_ops {
    void (*up)(void *owner);
    void (*down)(void *owner, const char *why, int error); /* an errno, 0: the other side ended it */
    void (*push)(void *owner, struct slice message);       /* from subscriptions (caller_listen) */
};

/* Who we are to the other side. What it says to that is not told: later answers are. */
struct caller_login {
    char *user, *password; /* NULL: none */
};

struct question;

struct caller {
    uint32_t magic;
    struct io *io;
    struct resp_pool *pool;
    const struct caller_ops *ops;
    void *owner;
    enum { CALLER_IDLE, CALLER_LOOKS_UP, CALLER_CONNECTS, CALLER_UP, CALLER_CLOSES } state;
    bool listens;                     /* what comes is no answer */
    const struct caller_login *login; /* borrowed */
    struct tls_options *tls;          /* borrowed */
    struct lookup lookup;
    struct io_addr named; /* what that name meant when it was found last; len 0: it never was */
    struct io_addr addr;
    struct io_stream stream;
    struct outlet out;
    struct buf in;
    size_t scanned; /* of `in` */
    struct resp_scan scan;
    struct question *questions; /* owned, a ring */
    unsigned first, count, cap;
    int64_t heard_us; /* when bytes came last */
    int64_t began_us; /* when it was opened */
};

void caller_init(struct caller *c, struct io *io, struct resp_pool *pool, const struct caller_ops *ops,
                 void *owner);
void caller_deinit(struct caller *c); /* it is quiet */

/* Only when idle. All is borrowed but `host`. `host` is an address or, where `names` allows that, a name.
 * Without `tls` it speaks in clear text. */
void caller_open(struct caller *c, const char *host, uint16_t port, bool names,
                 const struct caller_login *login, struct tls_options *tls);
/* Without `down`. Questions are answered by nothing. Harmless when idle. */
void caller_close(struct caller *c);
static inline bool caller_is_idle(const struct caller *c) {
    return c->state == CALLER_IDLE;
}
static inline bool caller_is_quiet(const struct caller *c) {
    return caller_is_idle(c) && !c->lookup.busy;
}
static inline bool caller_is_up(const struct caller *c) {
    return c->state == CALLER_UP;
}

/* `answer` may be NULL. Not while it is down. */
void caller_ask(struct caller *c, const struct slice *words, unsigned count, caller_answer answer,
                void *owner);
/* Words of text, ended by NULL. */
void caller_say(struct caller *c, caller_answer answer, void *owner, ...) __attribute__((sentinel));
/* Behind the answers that are due, everything that comes is a message, as after SUBSCRIBE. */
void caller_listen(struct caller *c);

/* Where it is connected to, and from where. */
bool caller_peer(const struct caller *c, struct io_addr *out);
bool caller_local(const struct caller *c, struct io_addr *out);

#endif
