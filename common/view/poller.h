/* One connection to a server or a sentinel, which repeats a set of read-only queries and keeps the latest
 * reply to each. The struct must not move or be freed until poller_is_drained. */
#ifndef TORC_VIEW_POLLER_H
#define TORC_VIEW_POLLER_H

#include "common/net/resp_client.h"

/* In the order in which they are sent. A query that may have to wait comes after those that never do. */
enum query {
    QUERY_INFO,
    QUERY_LATENCY,
    QUERY_SLOW,
    QUERY_HOT,
    QUERY_BIG,
    QUERY_RECORD,
    QUERY_PLAN,
    QUERY_FAILOVERS,
    QUERY_SENTINELS,
    QUERY_SITES,
    QUERY_PROXIES,
    QUERY_HEALTH,
    QUERIES
};
#define QUERY_BIT(query) (1U << (query))
#define QUERY_ROWS_MAX   10 /* of keys and of slow commands */

enum poller_state {
    POLLER_NEW,     /* no attempt has ended yet */
    POLLER_UP,      /* the last login was accepted */
    POLLER_DOWN,    /* `why` has the reason */
    POLLER_REJECTED /* the last login was rejected */
};

struct poller_address {
    char host[LOOKUP_HOST_MAX + 1]; /* or the path of a Unix socket, with port 0 */
    uint16_t port;
    struct tls_options *tls; /* borrowed; NULL: no TLS */
};

struct poller {
    /* Set by the owner, before each poller_poll or once. Pointers are borrowed. */
    struct poller_address address;
    const struct resp_credentials *login;
    bool may_be_anonymous; /* if the login is rejected, try without one */
    unsigned wanted;       /* a set of QUERY_BIT */
    const char *group;     /* the argument of QUERY_SENTINELS */
    int64_t interval_us;
    void (*answered)(struct poller *p, enum query query);

    enum poller_state state;
    char why[160];
    unsigned failures; /* of connections, since the start */
    struct resp_client conn;
    struct {
        struct buf reply; /* empty: none. All are empty unless the state is POLLER_UP */
        int64_t asked_us;
    } answers[QUERIES];
    unsigned outstanding; /* queries that were sent and not answered */
    bool anonymous;
    int64_t sent_us, retry_us;
};

void poller_init(struct poller *p, struct io *io, struct resp_pool *pool);
/* Connects, gives up on a silent peer, or sends the queries that are due. It may be called at any rate. */
void poller_poll(struct poller *p);
void poller_close(struct poller *p);
static inline bool poller_is_drained(const struct poller *p) {
    return resp_client_is_drained(&p->conn);
}
void poller_deinit(struct poller *p);

/* Whether every wanted query has a reply, or the process is known to give none. */
bool poller_is_settled(const struct poller *p);
/* The latest reply. It is empty if there is none, or if it is an error. */
struct slice poller_reply(const struct poller *p, enum query query);
/* The text of the latest reply if that is an error; otherwise empty. */
struct slice poller_error(const struct poller *p, enum query query);

#endif
