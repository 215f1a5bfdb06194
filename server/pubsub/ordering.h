/* Ordered downlinks: subscribing connections of proxies that get each message from one server only, the
 * primary that owns its ordering slot (docs/internals/messages.md). A message that is published elsewhere
 * travels there as an entry of a batch (server/cluster/relay.h).
 *
 * An ordered downlink also gets this push, at first and whenever the server's role or slots change:
 *
 *      role  version  is-primary  predecessor  stamp
 *
 * `version` is that of the record with the change. `predecessor` is empty, or the shard that has sent the
 * earlier messages of the slots that this server takes over. `stamp` is the time, as in bundle.h.
 *
 * For each message that the server's relay gives up, it gets:
 *
 *      lost  is-sharded  channel */
#ifndef TORC_PUBSUB_ORDERING_H
#define TORC_PUBSUB_ORDERING_H

#include "server/pubsub/pubsub.h"
#include "server/pubsub/relay_entry.h"

/* These answer VERB_ORDER and VERB_FEED, or return false. */
bool ordering_add_publisher(struct pubsub *ps, struct call *call);
bool ordering_add_downlink(struct pubsub *ps, struct call *call);

void ordering_announce(struct pubsub *ps, uint64_t version, const char *predecessor);
/* A message that `will_be_resent` is lost only for downlinks without numbers (tail.h). */
void ordering_report_loss(struct pubsub *ps, const struct relay_entry *e, bool will_be_resent);
/* Whether the proxies of all ordered downlinks have subscribed at the target of this move. */
bool ordering_downlinks_follow(const struct pubsub *ps, uint64_t move_id);

#endif
