/* The relay takes published messages to the primary that owns their ordering slot, once and in order
 * (docs/internals/messages.md).
 *
 *      queue of a slot ── CLUSTER DELIVER batch ─► owner ─┬─ 1: pushed to its feeds ─► waiting replies leave
 *             ▲                                           └─ 0: it does not serve the slot now
 *             └──────────────── again, by the current map ───┘
 *
 * A batch is the slot and its entries (server/pubsub/ordering.h). A queue has one batch in flight, which is
 * taken or refused whole, so a retry reorders nothing. A batch whose reply is lost is not sent again. */
#ifndef TORC_CLUSTER_RELAY_H
#define TORC_CLUSTER_RELAY_H

#include "common/base/map.h"
#include "common/io/io.h"
#include "server/pubsub/ordering.h"

struct cluster;

struct relay {
    struct link queues, links;
    struct map by_slot;    /* the queues; each exists only while it has entries */
    struct io_timer timer; /* set while there are queues */
    uint64_t last_number;  /* of an entry */
    size_t bytes;          /* of all entries */
    bool is_stopped;
};

void relay_init(struct relay *r);
void relay_stop(struct cluster *c); /* its links drain with those of the bus */
void relay_deinit(struct relay *r);

/* Whether this server puts the slot's messages into order now. At most one server does. */
bool relay_accepts(const struct cluster *c, unsigned slot);
/* These two are callbacks of struct bundle_cluster. */
bool relay_is_needed(void *cluster, unsigned slot);
void relay_add(void *cluster, unsigned slot, const struct relay_entry *e, struct durability_wait *wait);
/* Sends batches, and releases the replies that have waited. */
void relay_run(struct cluster *c);

#endif
