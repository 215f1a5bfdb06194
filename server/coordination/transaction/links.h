/* Connections from this primary to the primaries of other groups, one for each group, opened when needed.
 *
 *      shard_link_send ─► outbox ── links_flush ─► CLUSTER TRANSACTION <deployment> <group> <messages>
 *      on_message ◄── links_receive ◄── input ◄─── +OK by the next tick; answers as bulk strings (peers.h)
 *
 * The messages of a turn leave together, and large ones in pieces. A link delivers its messages in order
 * until it is lost, and its owner hears of each loss. So a sender needs no timer of its own: it waits for the
 * answer or the loss.
 */
#ifndef TORC_TRANSACTION_LINKS_H
#define TORC_TRANSACTION_LINKS_H

#include "common/net/resp_client.h"
#include "server/coordination/transaction/message.h"
#include "server/coordination/transaction/parts.h"

struct links;

/* Its argument is the shard's name. */
#define LINK_TOO_LARGE_ERROR                                                                                 \
    "UPGRADE This transaction may be too large for the shard '%s', which runs an older release and must "    \
    "get its part within proto-max-bulk-len. Upgrade its servers"

/* A new connection first learns how large a message may be. */
enum link_stage {
    LINK_GREETING,      /* awaits the reply to a command without messages */
    LINK_ASKING_LIMITS, /* the server takes no pieces, so it has been sent CONFIG GET */
    LINK_READY,
};

struct shard_link {
    struct link in_links;
    struct links *links;
    char group[RECORD_NAME_MAX + 1];
    struct resp_client client;
    uint64_t epoch; /* of the group, when the connection was opened */
    struct buf outbox, input;
    struct buf refusals; /* answers to the messages that were too large to be sent */
    size_t scanned;      /* bytes of `input` that `scan` has consumed */
    struct resp_scan scan;
    size_t booked_bytes;
    enum link_stage stage;
    size_t message_max;  /* as last learned; SIZE_MAX: the server takes pieces */
    uint64_t pieces;     /* sent on this connection */
    bool is_uncontended; /* the latest vote on this connection did not have to wait for a lock */
    bool logging_in;     /* the next reply is that of AUTH */
    unsigned unanswered; /* commands without their +OK */
    int64_t asked_us;    /* since when there have been some */
    int64_t extra_us;    /* it may be silent for so much longer */
    int64_t retry_us;    /* no connection is opened before this time */
    bool is_doubted;     /* the link has failed, and is to be reopened even without a message */
    bool lost;           /* the owner has not been told yet */
    bool rejected;       /* the last loss was a refusal that trying again will not change */
    char error[256];     /* the last loss, as an error reply; empty once the link works again */
};

struct links {
    const struct transaction_parts *parts;
    struct link all;
    bool has_input; /* for links_receive */
    void (*on_message)(void *owner, struct shard_link *link, const struct message *m);
    /* Any message that was sent so far may be lost, and none of them will be answered. */
    void (*on_loss)(void *owner, struct shard_link *link);
    void *owner;
};

/* The link is valid until links_deinit. `group` is a name of the record. */
struct shard_link *links_to(struct links *links, struct slice group);
void shard_link_send(struct shard_link *link, const struct message *m);
/* Whether the link is down, or has owed a reply for `silence_us`. One that is down is opened again. */
bool shard_link_is_failing(struct shard_link *link, int64_t silence_us);

/* Calls the owner for what has arrived, and for losses. */
void links_receive(struct links *links);
/* Connects and sends. Returns true if a link waits for something, so that time must be watched. */
bool links_flush(struct links *links);
/* Closes all connections and forgets their messages, without calling the owner. True once they have drained.
 */
bool links_close(struct links *links);
void links_deinit(struct links *links);

#endif
