/* Collects what the live view and `torc-ctl top` show. It is an ordinary client with one user's login, so the
 * servers and the sentinel decide what that user sees.
 *
 *      source: a sentinel ─► record ─► a poller for each member ─┬─► trend, a point per interval
 *      source: one server ───────────────────────────────────────┴─► overview.h */
#ifndef TORC_VIEW_COLLECTOR_H
#define TORC_VIEW_COLLECTOR_H

#include "common/record/record.h"
#include "common/view/poller.h"
#include "common/view/traffic.h"

#define TREND_POINTS 300

/* All pointers are borrowed, and outlive the collector. */
struct collector_config {
    struct io *io;
    bool is_sentinel; /* the kind of the source */
    /* Gives the source's address before each connection. `attempt` counts the earlier ones that have failed.
     */
    void (*locate)(void *owner, unsigned attempt, struct poller_address *out);
    void *owner;
    struct tls_options *member_tls; /* NULL: no TLS */
    const struct resp_credentials *server_login;
    const struct resp_credentials *sentinel_login; /* NULL: the servers' login, or else none */
};

struct collected_server {
    struct poller poller;
    struct traffic traffic;
    struct link link; /* once it has left the record */
};

/* Totals of the primaries. NAN: not known. */
struct trend_point {
    int64_t at_ms;
    double requests, mean_us, p99_us, memory_bytes;
};

struct collector {
    struct collector_config config;
    struct resp_pool pool;
    struct io_timer tick;
    struct poller sentinel;
    struct buf record_text, record_error;
    struct record record;
    /* Owned. The members of all groups in the record's order, or the one server that is the source. */
    struct collected_server **servers;
    unsigned server_count;
    struct link retired; /* of struct collected_server, until their connections have drained */
    struct trend_point trend[TREND_POINTS]; /* a ring */
    uint64_t points;                        /* that were ever added */
    int64_t interval_us, watched_until_us;
};

struct collector *collector_create(const struct collector_config *config);
/* Says that a reader wants an overview. For the next seconds, the collector then asks for more than the
 * trend needs. Call it repeatedly while waiting for collector_is_ready. */
void collector_watch(struct collector *c);
/* Whether every process has answered everything, or is known not to. */
bool collector_is_ready(const struct collector *c);

enum collector_login { LOGIN_PENDING, LOGIN_ACCEPTED, LOGIN_REJECTED_BY_SENTINEL, LOGIN_REJECTED_BY_SERVERS };
/* Groups may have different users, so one server that accepts the login is enough. */
enum collector_login collector_login(const struct collector *c);

static inline unsigned collector_trend_length(const struct collector *c) {
    return c->points < TREND_POINTS ? (unsigned)c->points : TREND_POINTS;
}
/* Index 0 is the oldest. */
static inline const struct trend_point *collector_trend_at(const struct collector *c, unsigned index) {
    return &c->trend[(c->points - collector_trend_length(c) + index) % TREND_POINTS];
}
/* The text of a server's latest INFO, or an empty slice. */
struct slice collected_info(const struct collected_server *s);

void collector_close(struct collector *c);
bool collector_is_drained(const struct collector *c); /* after collector_close */
void collector_destroy(struct collector **collector);

#endif
