/* The form in which a message travels to the primary that orders it (server/cluster/relay.h). */
#ifndef TORC_PUBSUB_RELAY_ENTRY_H
#define TORC_PUBSUB_RELAY_ENTRY_H

#include "common/base/fields.h"

struct relay_entry {
    enum relay_kind {
        RELAY_PLAIN,   /* PUBLISH, for ordered downlinks */
        RELAY_SHARDED, /* SPUBLISH, for ordered downlinks */
        RELAY_FOREIGN, /* SPUBLISH at another shard than the channel's, for all subscribers */
        RELAY_END,     /* ends the relayed part of a bundle; `text` names the parts */
    } kind;
    uint64_t stamp, position; /* as in bundle.h; the stamp is 0 outside a bundle */
    struct slice channel, text;
    /* Servers up to 0.5.0 have entries without ids, which lack these (tail.h): */
    uint64_t id;
    bool is_journaled; /* the sender's successor would relay it again */
    bool is_resent;    /* it may have been delivered, so it is only for proxies that know its id */
};

void relay_entry_put(struct buf *batch, const struct relay_entry *e, bool has_id);
/* Returns false at the end of the batch, or if it is damaged. The entry borrows from it. */
bool relay_entry_next(struct fields *batch, struct relay_entry *e, bool has_id);

#endif
