/* The cluster bus carries PUBLISH messages between the servers of a cluster, so that a client may publish or
 * subscribe on any of them.
 *
 *      PUBLISH ─► local subscribers
 *             └─► CLUSTER DELIVER, over a link to every other member of the map ─► their subscribers
 *
 * As always in pub/sub, delivery is at most once: messages for a server that is too slow or unreachable are
 * dropped.
 *
 * Servers that sentinels manage also send an empty CLUSTER DELIVER each second, to report the health of the
 * other members. No routing or failover depends on the result.
 *
 * In a large cluster, links are open only while messages are published, and the health comes from a sentinel
 * (common/failover/failure_report.h). Sentinels of older releases report nothing, so then the probes go on.
 */
#ifndef TORC_CLUSTER_BUS_H
#define TORC_CLUSTER_BUS_H

#include "common/base/log.h"
#include "common/base/map.h"
#include "common/net/resp_client.h"
#include "common/slots/slot_map.h"

struct bus {
    struct io *io;      /* borrowed; NULL: there is no cluster */
    struct logger *log; /* borrowed */
    struct tls_options *tls;
    struct resp_pool *pool;          /* borrowed */
    resp_credentials_fn credentials; /* for logging in to peers */
    void *owner;
    struct link peers;
    struct map addresses; /* host:port -> struct peer */
    struct map failures;  /* host:port -> enum bus_health, from a sentinel's last report */
    bool is_large, has_report;
    unsigned unreported;   /* probe periods for which a large cluster has had no report at all */
    struct link closing;   /* links that have not drained yet */
    struct io_timer probe; /* set while it probes its peers */
    uint64_t sent, received;
    uint64_t published; /* calls of bus_publish */
    uint64_t dropped;   /* messages for a peer whose buffer was full */
    bool logged_error;  /* an error reply from a peer has been logged */
};

void bus_init(struct bus *b);
void bus_deinit(struct bus *b); /* after bus_stop */
/* Sets the peers to all members of `map` except the one at index `self`. */
void bus_follow(struct bus *b, const struct slot_map *map, int self);
/* The words are the arguments of CLUSTER DELIVER. Returns the message's number, from 1. */
uint64_t bus_publish(struct bus *b, const struct slice *words, int count);
/* Whether the member has yet to answer that message, and has not been silent for a second or two. */
bool bus_awaits(const struct bus *b, const struct slot_map_member *m, uint64_t number);
void bus_start_probing(struct bus *b);
void bus_take_report(struct bus *b, struct slice down, struct slice unavailable);
enum bus_health {
    BUS_ONLINE,      /* also for any member while the bus does not probe */
    BUS_UNAVAILABLE, /* it replies, but serves no clients */
    BUS_DISCONNECTED,
};
enum bus_health bus_health_of(const struct bus *b, const struct slot_map_member *m);
size_t bus_link_count(const struct bus *b);
size_t bus_bytes(const struct bus *b); /* of the peers and the messages that wait for them */
/* Closes all links. Returns false while some are still closing. */
bool bus_stop(struct bus *b);

#endif
