/* A connection for a few questions: from a sentinel to a server or its peers, or to a sentinel.
 *
 *      caller_open ─► look the name up ─► connect ─► AUTH ─► up ── caller_ask ─► … ─► answer(reply)
 *                            └───────────────┴─────────┴─────► down: every question is answered by nothing
 *
 * Questions leave at once and are answered in their order. Who opened it is told when it is up and when it is
 * not, and opens it again when he likes. The memory stays where it is until `caller_is_quiet`. */
#ifndef TORC_NET_RESP_CLIENT_H
#define TORC_NET_RESP_CLIENT_H

#include "common/net/lookup.h"
#include "common/net/outlet.h"
#include "common/net/tls.h"
#include "common/resp/resp_reply.h"

/* `reply` is a whole one, borrowed; ptr NULL: it will not come. */
typedef void (*resp_client_reply_fn)(void *owner, struct slice reply);

struct resp_client_ops {
    void (*up)(void *owner);
    void (*down)(void *owner, const char *why, int error); /* an errno, 0: the other side ended it */
    void (*push)(void *owner, struct slice message);       /* from subscriptions (caller_listen) */
};

/* Who we are to the other side. What it says to that is not told: later answers are. */
struct resp_credentials {
    char *user, *password; /* NULL: none */
};

struct request;

struct resp_client {
    uint32_t magic;
    struct io *io;
    struct resp_pool *pool;
    const struct resp_client_ops *ops;
    void *owner;
    enum {
        RESP_CLIENT_IDLE,
        RESP_CLIENT_RESOLVING,
        RESP_CLIENT_CONNECTING,
        RESP_CLIENT_UP,
        RESP_CLIENT_CLOSING
    } state;
    bool expects_pushes;                  /* what comes is no answer */
    const struct resp_credentials *login; /* borrowed */
    struct tls_options *tls;              /* borrowed */
    struct lookup lookup;
    struct io_addr resolved; /* what that name meant when it was found last; len 0: it never was */
    struct io_addr addr;
    struct io_stream stream;
    struct outlet out;
    struct buf in;
    size_t scanned; /* of `in` */
    struct resp_scan scan;
    struct request *pending; /* owned, a ring */
    unsigned first, count, cap;
    int64_t heard_us; /* when bytes came last */
    int64_t began_us; /* when it was opened */
};

void resp_client_init(struct resp_client *c, struct io *io, struct resp_pool *pool,
                      const struct resp_client_ops *ops, void *owner);
void resp_client_deinit(struct resp_client *c); /* it is quiet */

/* Only when idle. All is borrowed but `host`. `host` is an address or, where `names` allows that, a name.
 * Without `tls` it speaks in clear text. */
void resp_client_open(struct resp_client *c, const char *host, uint16_t port, bool resolve_names,
                      const struct resp_credentials *login, struct tls_options *tls);
/* Without `down`. Questions are answered by nothing. Harmless when idle. */
void resp_client_close(struct resp_client *c);
static inline bool resp_client_is_idle(const struct resp_client *c) {
    return c->state == RESP_CLIENT_IDLE;
}
static inline bool resp_client_is_drained(const struct resp_client *c) {
    return resp_client_is_idle(c) && !c->lookup.busy;
}
static inline bool resp_client_is_up(const struct resp_client *c) {
    return c->state == RESP_CLIENT_UP;
}

/* `answer` may be NULL. Not while it is down. */
void resp_client_send_argv(struct resp_client *c, const struct slice *argv, unsigned count,
                           resp_client_reply_fn on_reply, void *owner);
/* Words of text, ended by NULL. */
void resp_client_send(struct resp_client *c, resp_client_reply_fn on_reply, void *owner, ...)
    __attribute__((sentinel));
/* Behind the answers that are due, everything that comes is a message, as after SUBSCRIBE. */
void resp_client_expect_pushes(struct resp_client *c);

/* Where it is connected to, and from where. */
bool resp_client_peer_addr(const struct resp_client *c, struct io_addr *out);
bool resp_client_local_addr(const struct resp_client *c, struct io_addr *out);

#endif
