/* A server, as one thread sees it: where it is, whether it answers, what it was asked.
 *
 *      upstream ── backends (backend.h): its connections
 *               ├─ replicas, of a primary
 *               └─ health (health.h), and of a hashing pool its place on the ring (pool.h)
 *
 * It is known by its address as it was told. What that name means is looked up for each connection, and a
 * server that becomes primary, or a shard that gets another name, keeps its upstream with all that is under
 * way on it. */
#ifndef TORC_PROXY_UPSTREAM_H
#define TORC_PROXY_UPSTREAM_H

#include "common/base/list.h"
#include "common/metrics/slot_heat.h"
#include "common/net/lookup.h"
#include "proxy/core/thread.h"

_Static_assert(TOPOLOGY_TEXT_MAX <= LOOKUP_HOST_MAX, "an address that the map has can be looked up");

struct backend;

/* What one thread's upstreams share. */
struct traffic {
    struct link dirty;     /* backends that have something to send */
    struct slot_heat heat; /* what was asked of each slot */
};

struct upstream {
    uint32_t magic;
    struct thread *thread;
    struct traffic *traffic;
    char at[TOPOLOGY_TEXT_MAX + 1];
    char shard[TOPOLOGY_TEXT_MAX + 1]; /* its name */
    bool is_sentinel;                  /* and no server of any shard */
    uint64_t bit;                      /* of its shard, in client.wrote; more than 64 shards share them */

    struct io_addr addr; /* where it was found last; len 0: nowhere yet */
    bool is_name;        /* which has to be looked up */
    struct lookup lookup;

    struct link backends;
    struct backend *usual;     /* the shared one of database 0, RESP2: nearly all requests */
    struct backend *push_conn; /* of subscriptions; NULL: none yet */
    struct link inval_conns;   /* of lanes (tracking_conns.h) */
    bool gossips;              /* it tells other servers what is published here (subscriptions.c) */
    bool closing;              /* its connections end, and it with them */
    unsigned idle_count;       /* backends that the next client gets */
    int64_t down_until_us;     /* 0: not known to be down */
    unsigned failures;         /* attempts in a row */
    char down_why[160];

    unsigned outstanding;                          /* requests sent and not answered */
    uint64_t requests, errors, connects, timeouts; /* for INFO */
    uint64_t requests_bytes, replies_bytes;
    uint64_t own_requests; /* of the proxy itself: checks */
    int64_t left_us;       /* since when the map does not name it; 0: it does */
    int64_t demoted_us;    /* when it ceased to be a primary; 0: it is one, or never was */

    struct upstream *primary;                         /* of a replica; NULL: it is none */
    struct upstream *replicas[TOPOLOGY_REPLICAS_MAX]; /* of a primary; owned */
    unsigned replica_count;
    unsigned turn, weight;
    uint64_t name_hash;

    /* health.c */
    bool ejected, checking;
    enum upstream_resp3 {
        RESP3_UNKNOWN,
        RESP3_SPOKEN,
        RESP3_REFUSED
    } resp3;                               /* Redis before 6.0 knows no HELLO */
    unsigned checks_failed, checks_passed; /* in a row */
    int64_t check_us;                      /* when the last one began */
    uint64_t check_bytes;                  /* what had been received then */
    uint64_t latency_us;                   /* 0: not known */
    uint64_t ejections;

    /* of a hashing pool (pool.c) */
    bool in_pool;
    unsigned requests_failed; /* in a row */
    int64_t ejected_us, keys_us;
    bool counting, counted; /* DBSIZE is under way; has come */
    uint64_t keys;
};

/* `at` and `shard` are copied. Nothing is opened yet. */
struct upstream *upstream_create(struct thread *t, struct traffic *traffic, const char *at,
                                 const char *shard);
/* Nothing of it, or of its replicas, is open any more. */
void upstream_destroy(struct upstream **u);
void upstream_name(struct upstream *u, const char *shard, uint16_t number);

/* "Shard 'one' at 127.0.0.1:7001", for the log; returns `out`. */
#define UPSTREAM_TITLE_MAX (2 * TOPOLOGY_TEXT_MAX + 16)
const char *upstream_title(const struct upstream *u, char out[UPSTREAM_TITLE_MAX]);

/* An attempt failed: further ones are refused for a while, longer with each that fails. */
void upstream_note_down(struct upstream *u, const char *why);
void upstream_note_up(struct upstream *u);
bool upstream_is_down(const struct upstream *u);

/* Where `at` of a MOVED is the same server under another name: its address. */
bool upstream_is_at(const struct upstream *u, const char *at, const struct io_addr *addr);

uint64_t upstream_hash(struct slice name); /* of an address, the same in every proxy */

#endif
