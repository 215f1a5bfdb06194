/* A bundle is the events and messages of one transaction. They reach a proxy on its downlinks from several
 * servers, so each server marks its part, and the proxy merges the parts (proxy/features/pubsub/merge.h).
 *
 *      coordinator ── own events, at once ───────────────────────► downlink ─┐
 *          │       ── PUBLISH, once safe ─► bus ─► channel's owner ► downlink ─┼─► merged by position
 *          └───────── COMMIT ─► participant ───────────────────────► downlink ─┘
 *
 * A downlink that has sent CLIENT CAPA torc-bundles gets these pushes. Other subscribers get only the
 * messages.
 *
 *      bundle-next    stamp  relayed  position   the next push is a message of this bundle
 *      bundle-end     stamp  relayed  parts      this part is complete, and no failover can take it back
 *      bundle-cancel  stamp  0                   its messages are void
 *
 * `parts` names all parts, each followed by a space: a shard, or "@" and a shard for the relayed part, which
 * is what that shard gets over the bus for its channels. Ordered downlinks (ordering.h) have one relayed part
 * instead, "#" and the shard that is expected to get it. A stamp identifies the bundle. Stamps come from a
 * logical clock, so of two transactions with a common key the later one has the greater stamp.
 *
 * A MULTI or script on one shard becomes a bundle when it publishes to a channel of another. That bundle also
 * takes the rest of the turn's messages. */
#ifndef TORC_PUBSUB_BUNDLE_H
#define TORC_PUBSUB_BUNDLE_H

#include "common/slots/slot_map.h"
#include "server/pubsub/pubsub.h"
#include "server/pubsub/relay_entry.h"

struct io;
struct pins;

/* This server's share of a bundle. Embed it, zero-initialised. */
struct bundle {
    uint64_t stamp;        /* 0: it has not begun */
    uint64_t position;     /* of the messages that come now */
    bool has_part;         /* this server marks its messages, and owes the end of its part */
    bool is_relayed;       /* that part came over the bus */
    bool holds;            /* PUBLISH and SPUBLISH reach no subscriber before bundle_end */
    bool is_named;         /* its messages come from the request of tail_name_request */
    struct buf held;       /* published messages that wait for bundle_end */
    struct buf parts;      /* as in bundle-end */
    uint64_t forwarded;    /* the bus's number for the last of those messages */
    bool has_ordered_part; /* it has relayed a message for ordered downlinks, */
    uint16_t ordered_slot; /* and the messages of this ordering slot are that part */
    struct durability_wait relay_wait;
};

/* What bundles need of the cluster. All is borrowed. */
struct bundle_cluster {
    void *owner;
    struct io *io;
    /* NULL unless this server belongs to a shard of a deployment. */
    const struct slot_map *(*map)(void *owner, uint16_t *own_shard);
    /* Sends the words to bundle_deliver at all other servers. Returns the message's number. */
    uint64_t (*forward)(void *owner, const struct slice *words, int count);
    /* Whether the member is still expected to confirm that message. */
    bool (*awaits)(void *owner, const struct slot_map_member *member, uint64_t number);
    const struct pins *channel_homes;
    /* Whether a message of this ordering slot must go through `relay`, which raises `wait` unless it is NULL.
     */
    bool (*needs_relay)(void *owner, unsigned slot);
    void (*relay)(void *owner, unsigned slot, const struct relay_entry *e, struct durability_wait *wait);
};
void bundles_start(struct pubsub *ps, const struct bundle_cluster *cluster);
/* Publishes what another server has forwarded: at least a channel and a message. Returns the receivers. */
size_t bundle_deliver(struct pubsub *ps, const struct slice *words, int count);
/* Delivers an entry that has arrived through the relay. The reply to `sender`, which may be NULL, waits as
 * the reply to a PUBLISH does. */
void bundle_take_entry(struct pubsub *ps, const struct relay_entry *e, struct session *sender);
void bundles_end_turn(struct pubsub *ps);                        /* before replies leave */
bool bundles_add_downlink(struct pubsub *ps, struct call *call); /* answers VERB_BUNDLES, or returns false */

/* The logical clock, or 0 if no proxy can receive a keyspace event or a sharded message from this server. */
uint64_t bundles_clock(const struct pubsub *ps);

/* Between one of these two and bundles_pause, all events and messages belong to the bundle. A coordinator
 * passes the greatest clock of its participants. A participant passes what the coordinator has sent; without
 * a stamp, its part is a bundle by itself. */
void bundle_begin(struct pubsub *ps, struct bundle *b, uint64_t clock);
void bundle_join(struct pubsub *ps, struct bundle *b, uint64_t stamp, struct slice parts);
void bundles_pause(struct pubsub *ps);

void bundle_add_participant(struct bundle *b, const char *shard);
/* Once the journal is safe: completes `parts`, publishes what is held, and ends this server's part. */
void bundle_end(struct pubsub *ps, struct bundle *b);
/* After bundle_end: whether a message is still on its way to the owner of its channel. */
bool bundle_is_in_transit(const struct pubsub *ps, const struct bundle *b);
/* The same for the owner of its ordering slot. The relay limits this wait. */
bool bundle_awaits_relay(const struct pubsub *ps, const struct bundle *b);
/* Cancels a part that has not ended. */
void bundle_deinit(struct pubsub *ps, struct bundle *b);

#endif
