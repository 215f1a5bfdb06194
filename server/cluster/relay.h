/* The relay takes published messages to the primary that owns their ordering slot, once and in order
 * (docs/internals/messages.md).
 *
 *      queue of a slot ── CLUSTER DELIVER batch ─► owner ─┬─ 1: pushed to proxies ───► waiting replies leave
 *             ▲                                           └─ 0: it does not serve the slot now
 *             └──────────────── again, by the current map ───┘
 *
 * A batch is the slot and its entries (server/pubsub/relay_entry.h). A queue has one batch in flight, which
 * is taken or refused whole, so a retry reorders nothing. A batch whose reply is lost is sent again, and
 * proxies drop the messages whose ids they know. */
#ifndef TORC_CLUSTER_RELAY_H
#define TORC_CLUSTER_RELAY_H

#include "common/base/map.h"
#include "common/io/io.h"
#include "server/cluster/bus.h"
#include "server/pubsub/bundle.h"

/* Added to the slot number of a batch whose entries have ids. Older servers then refuse the batch. */
#define RELAY_HAS_IDS SLOTS_COUNT

/* All is borrowed. */
struct relay_parts {
    struct bus *bus; /* links use its settings, and drain with its links */
    struct pubsub *pubsub;
    struct exec *exec;
    const struct slot_map *map;
    const int *self; /* this server's index among the map's members */
    bool (*orders_slot)(const void *owner, unsigned slot);
    const void *owner;
};

struct relay {
    struct relay_parts parts; /* set when the cluster starts */
    struct link queues, links;
    struct map by_slot;    /* the queues; each exists only while it has entries */
    struct io_timer timer; /* set while there are queues */
    uint64_t last_number;  /* of an entry */
    size_t bytes;          /* of all entries */
    bool is_stopped;
};

void relay_init(struct relay *r);
void relay_stop(struct relay *r);
void relay_deinit(struct relay *r);

/* See `needs_relay` and `relay` of struct bundle_cluster. */
bool relay_is_needed(const struct relay *r, unsigned slot);
void relay_add(struct relay *r, unsigned slot, const struct relay_entry *e, struct durability_wait *wait);
/* Sends batches, and releases the replies that have waited. */
void relay_run(struct relay *r);

#endif
