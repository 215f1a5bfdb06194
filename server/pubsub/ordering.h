/* Ordered feeds: subscribing connections of proxies that get each message from one server only, the primary
 * that owns its ordering slot (docs/internals/messages.md). A message that is published elsewhere travels
 * there as an entry of a batch (server/cluster/relay.h).
 *
 * An ordered feed also gets this push, at first and whenever the server's role or slots change:
 *
 *      role  version  is-primary  predecessor  stamp
 *
 * `version` is that of the record with the change. `predecessor` is empty, or the shard that has sent the
 * earlier messages of the slots that this server takes over. `stamp` is the time, as in bundle.h. */
#ifndef TORC_PUBSUB_ORDERING_H
#define TORC_PUBSUB_ORDERING_H

#include "common/base/fields.h"
#include "server/pubsub/pubsub.h"

struct relay_entry {
    enum relay_kind {
        RELAY_PLAIN,   /* PUBLISH, for ordered feeds */
        RELAY_SHARDED, /* SPUBLISH, for ordered feeds */
        RELAY_FOREIGN, /* SPUBLISH at another shard than the channel's, for all subscribers */
        RELAY_END,     /* ends the relayed part of a bundle; `text` names the parts */
    } kind;
    uint64_t stamp, position; /* as in bundle.h; the stamp is 0 outside a bundle */
    struct slice channel, text;
};

void relay_entry_put(struct buf *batch, const struct relay_entry *e);
/* Returns false at the end of the batch, or if it is damaged. The entry borrows from it. */
bool relay_entry_next(struct fields *batch, struct relay_entry *e);

/* These answer VERB_ORDER and VERB_FEED, or return false. */
bool ordering_add_publisher(struct pubsub *ps, struct call *call);
bool ordering_add_feed(struct pubsub *ps, struct call *call);

void ordering_announce(struct pubsub *ps, uint64_t version, const char *predecessor);
/* Whether the proxies of all ordered feeds have subscribed at the target of this move. */
bool ordering_feeds_follow(const struct pubsub *ps, uint64_t move_id);

#endif
