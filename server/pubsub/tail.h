/* The tail: a shard's latest messages, from which a new primary gives each proxy what it has missed
 * (docs/internals/messages.md).
 *
 *      primary ── next 7, message ────────────────────────────────► downlink ── position 8 ─┐
 *         └────── PING "torc-message …" ─► replica's tail ◄── VERB_TAIL 8 ──────────────────┘
 *                                              └─ once it is the primary: resume, and all from 8 on
 *
 * A *term* is the time in which one process is the primary. Its numbers are above those of all earlier terms.
 * An ordered downlink that has sent VERB_TAIL gets these pushes:
 *
 *      resume  complete-from  term-start  since    before any message of a term
 *      next    <number and id, 8 bytes each>       before each message
 *      until   number                              the downlink has all messages below this number
 *
 * The tail lacks nothing from `complete-from` on. The downlink has had its subscriptions from `since` on.
 * Every attempt to publish a message gives it the same id, but a new number. */
#ifndef TORC_PUBSUB_TAIL_H
#define TORC_PUBSUB_TAIL_H

#include "server/keyspace/state/registry.h"
#include "server/pubsub/pubsub.h"
#include "server/pubsub/relay_entry.h"
#include "server/receipts/core/numbered.h"

/* What the tail needs of the server. All is borrowed. */
struct tail_parts {
    void *owner;
    bool (*is_primary)(void *owner); /* of a group that sentinels manage */
    uint64_t (*stream_offset)(void *owner);
    /* The offset that `acks` replicas have, or UINT64_MAX if too few answer. Asks them to acknowledge
     * `wanted`. */
    uint64_t (*replicated_offset)(void *owner, uint64_t wanted);
};

/* Embed it, zero-initialised. */
struct tail {
    struct tail_parts parts;
    struct link closed; /* of struct tail_part, oldest first */
    size_t closed_bytes;
    struct buf newest; /* the records of the part that is still open, each after its length */
    size_t booked_bytes;
    uint64_t next, complete_from, journaled_until;
    struct rng ids; /* not the keyspace's generator, whose draws a transaction across shards repeats */

    /* Of the current term: */
    uint64_t term_start;     /* 0: this server is not the primary */
    unsigned grace_seconds;  /* for this long, messages without a subscriber are kept for late downlinks */
    bool may_lack_downlinks; /* a message without a subscriber may then be a gap for some proxy */
    bool has_journaled_gap;  /* that gap is journaled only once */
    size_t unannounced_bytes;

    /* Messages whose relay has not finished at the primary. Only its successor has any. */
    struct link unrelayed;
    struct map unrelayed_by_id;
    size_t unrelayed_bytes;
    struct buf relayed_ids; /* for the next record */

    /* The latest request that has published: its session and number, and the hash of its name. */
    uint64_t session_id, number, request;
    uint64_t first_hash; /* of its first message; the map counts the hashes of the later ones */
    struct map later_hashes;

    uint64_t wait_base, awaited; /* a position on MESSAGES_LINE is wait_base plus a stream offset */
    struct buf record, push;     /* scratch space */
};

void tail_start(struct pubsub *ps, const struct tail_parts *parts);
void tail_deinit(struct pubsub *ps);                           /* before the keyspace */
bool tail_take_position(struct pubsub *ps, struct call *call); /* answers VERB_TAIL, or returns false */

/* While a transaction across shards runs: its next messages are those of this request. A repeat of the
 * request gives them the same ids, whichever server coordinates it. */
void tail_name_request(struct pubsub *ps, struct receipt_name name);
/* The successor need not relay this message again. */
void tail_note_relayed(struct pubsub *ps, const struct relay_entry *e);
/* Makes the session's reply wait until `acks` replicas have the messages that are journaled so far. */
void tail_await_replicas(struct pubsub *ps, struct session *s);

/* The owner of both is the struct pubsub. The module must precede the replication module. */
extern const struct state_kind tail_state;
extern const struct module tail_module;

#endif
