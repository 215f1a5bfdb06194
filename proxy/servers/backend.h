/* Connections to servers.
 *
 *      upstream (one server, as this thread sees it)
 *        ├─ shared backends, one for each (lane, database, protocol) in use: requests of all clients of the
 *        │  lane (tracking_conns.h), pipelined
 *        └─ private backends: of one client while it blocks, is in a transaction, or is subscribed
 *
 * Replies come in the order of the requests, so a backend needs no ids: a queue is enough. A connection is
 * made when it is first needed:
 *
 *      its name is looked up ─► connects ─► greets: AUTH, HELLO, SELECT ─► requests go out
 *
 * What a server refuses in the greeting concerns those who wanted that database or protocol, and nobody else.
 * When a connection breaks, what was sent is answered with an error (a write may have happened, so it is
 * never sent again); until the next attempt, requests are refused at once. */
#ifndef TORC_PROXY_BACKEND_H
#define TORC_PROXY_BACKEND_H

#include "common/net/outlet.h"
#include "common/resp/resp_reply.h"
#include "proxy/core/credentials.h"
#include "proxy/core/request.h"
#include "proxy/servers/upstream.h"

enum backend_state {
    BACKEND_RESOLVING,
    BACKEND_CONNECTING,
    BACKEND_UP,
    BACKEND_CLOSING
}; /* sought: by its name */

struct backend {
    uint32_t magic;
    uint8_t proto, state; /* 2 or 3; enum backend_state */
    bool is_private;
    bool idle;    /* a private one that nobody holds, and that the next one gets */
    bool unasked; /* what is coming in is a push */
    bool opened;  /* there is a stream */
    struct io_stream stream;
    struct upstream *upstream;
    struct outlet out;
    struct resp_scan scan;
    struct request *first, *last; /* sent, not answered */
    struct link dirty, all;       /* in traffic.dirty; in upstream.backends */
    int db;
    struct credentials *credentials; /* held; it is logged in with them. NULL: as the proxy */
    int64_t used_us;                 /* of one with credentials: when something was sent */
    uint64_t conns_id;               /* whose requests it carries (tracking_conns.h); 0: everybody's */
    bool tracks;                     /* its server remembers for the lane what was read on it */
    unsigned greetings;              /* that were not answered yet: what follows them waits */
    struct client *holder;           /* of a private one, for the clients' modules; NULL: nobody */
    int64_t server_id;               /* CLIENT ID of a private one; 0: not known yet */
    struct buf message;              /* the push under way */
    size_t reply_bytes;              /* of the first request's reply, as far as it came */
    void (*pushed)(struct backend *b, struct slice message); /* takes whole pushes; NULL: there are none */
    void (*broken)(struct backend *b); /* of a private one: it ends; NULL: nobody minds */
    void (*left)(struct backend *b);   /* the same of a lane's */
    void *owner;                       /* of a feed, for `pushed` and `broken` */
};

/* The shared connection, opened if need be. NULL: the server is down, u->down_why says why. */
struct backend *backend_shared(struct upstream *u, int db, uint8_t proto);
struct backend *backend_shared_anyway(struct upstream *u, int db, uint8_t proto); /* even if it is ejected */
/* The same of a lane, and logged in as a client's user (held meanwhile; NULL: as the proxy), for what the
 * server itself has to judge. The first finds only what is open. Who asks for clients calls
 * backend_for_client. */
struct backend *backend_find(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                             const struct credentials *as);
struct backend *backend_find_or_open(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                                     struct credentials *as);
/* A connection for one client alone (borrowed holder); NULL as above. It ends with backend_give_back, when
 * nothing of the client is left on it, or with backend_close. `as`: as above, or NULL. */
struct backend *backend_private(struct upstream *u, int db, uint8_t proto, struct credentials *as,
                                struct client *holder, void (*broken)(struct backend *b));
void backend_give_back(struct backend *b);
/* The client of a private one went on to another database or protocol. */
void backend_turn_to(struct backend *b, int db, uint8_t proto);
/* A RESP3 connection whose pushes go to `pushed`. */
struct backend *backend_for_pushes(struct upstream *u,
                                   void (*pushed)(struct backend *b, struct slice message),
                                   void (*broken)(struct backend *b));

/* Sends `r` with these bytes: a whole request in multibulk form. */
void backend_send(struct backend *b, struct request *r, const char *text, size_t len);
void backend_send_words(struct backend *b, struct request *r, const struct slice *words, int count);
/* Sends what `r` said to `from` to another one. `from` keeps it until it is answered there. */
void backend_send_on(struct backend *to, struct backend *from, struct request *r);
/* Appends the bytes of `r`. */
void backend_read_back(struct backend *from, const struct request *r, struct buf *text);
/* A push was the reply to its first request, which is answered with nothing. */
void backend_confirm(struct backend *b);
/* What is under way is answered with an error that names `why`. */
void backend_close(struct backend *b, const char *why);
void backend_flush(struct backend *b); /* at the end of a turn */
/* What it has to send is so little that it may wait for more. */
bool backend_gathers(const struct backend *b);

/* --- of all connections of a server, and of its replicas --- */

/* Answers what has waited too long with an error; closes a connection that has been silent for much longer.
 */
void backends_expire(struct upstream *u, int64_t now_us);
bool backends_answered(const struct upstream *u); /* nothing is under way */
bool backends_drained(const struct upstream *u);  /* none is left */
void backends_close(struct upstream *u);
/* Who waits on a connection of its own for something that comes from elsewhere now is told so. */
void backends_end_private(struct upstream *u, const char *why);
/* It is a replica from now on: a server in cluster mode has to be told that its connections may read. */
void backends_demote(struct upstream *u);

/* Writes `count` words as a request, without a claim to its reply: for what a push confirms. */
void backend_write_words(struct backend *b, const struct slice *words, int count);
void backend_append_words(struct buf *out, const struct slice *words, int count);

#endif
