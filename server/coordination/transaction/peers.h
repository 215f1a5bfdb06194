/* The other end of links.h: connections on which other primaries send CLUSTER TRANSACTION.
 *
 * The command only stores its messages and replies OK, so a link never waits for a lock or a script. The
 * messages are handled after the requests of the turn, and answered whenever their answers are ready. The OK
 * only shows that the server lives, so it waits a moment for those answers, and costs no packet of its own.
 */
#ifndef TORC_TRANSACTION_PEERS_H
#define TORC_TRANSACTION_PEERS_H

#include "server/coordination/transaction/message.h"
#include "server/coordination/transaction/parts.h"

struct shard_peer {
    struct link in_peers;
    const struct transaction_parts *parts;
    struct session *session; /* borrowed */
    struct buf inbox, outbox;
    struct buf partial; /* the pieces of a message that is not complete yet */
    struct buf bundle;  /* its latest BUNDLE, until the COMMIT behind it has come */
    size_t booked_bytes;
    unsigned owed_oks;
    uint64_t pieces; /* taken so far */
};

struct peers {
    const struct transaction_parts *parts;
    struct link all;
    void (*on_message)(void *owner, struct shard_peer *peer, const struct message *m);
    void (*on_loss)(void *owner, struct shard_peer *peer); /* it is about to be freed */
    void *owner;
};

/* The body of CLUSTER TRANSACTION. */
void peers_take_command(struct peers *peers, struct call *call);
void peers_session_gone(struct peers *peers, const struct session *s);

void peer_send(struct shard_peer *peer, const struct message *m);
/* Closes the connection, so that the other primary sends again what matters. */
void peer_close(struct shard_peer *peer);

/* Call it before the requests of a turn, since the connections have sent and received meanwhile. */
void peers_exempt_buffers(struct peers *peers);
void peers_receive(struct peers *peers);
void peers_flush(struct peers *peers);
/* Sends the OKs that no answer has taken along. */
void peers_acknowledge(struct peers *peers);
void peers_close(struct peers *peers);

#endif
