/* The messages between a coordinator and its participants.
 *
 *      coordinator                     participant
 *      PREPARE ──────────────────────► VALUES … CONDITIONS VOTE, or BUSY, RETRY, CHANGED, REFUSED
 *      QUESTIONS ────────────────────► ANSWERS, or RETRY, REFUSED
 *      BUNDLE, COMMIT ───────────────► APPLIED, or UNKNOWN
 *      ABORT ────────────────────────►
 *      ABORT, WORKING, or no answer ◄─ INQUIRE
 *
 * A message is four fields (fields.h): its type, an epoch, the transaction's id and a body. */
#ifndef TORC_TRANSACTION_MESSAGE_H
#define TORC_TRANSACTION_MESSAGE_H

#include "common/base/fields.h"

enum message_type {
    /* Body: the flags, the names (kept_replies.h) and the watchers' tokens, the keys; then for each request
     * of the batch that borrows, its number and what it asks for. */
    MESSAGE_PREPARE = 'P',
    /* Body: pairs of a request's number and a piece of the values for it. An empty one says that the
       participant waits for work that goes on, or still builds the values of a COMMIT. */
    MESSAGE_VALUES = 'L',
    MESSAGE_VOTE = 'V', /* epoch: the participant's; body: the last such pairs */
    /* Body: the highest feature level that the vote promises to apply, the highest among the supplied values,
     * the participant's clock, the earliest deadline of its watched keys, bundles_clock, 1 because it keeps
     * traces, 1 because it answers questions, the link_span of its keys, and 1 if it has not had to wait
     * (missing up to release 0.5.0). With `history`, that clock follows. Older servers neither send nor read
     * it, and have the base level. */
    MESSAGE_CONDITIONS = 'F',
    MESSAGE_BUSY = 'b',    /* the PREPARE would have to wait, and locks nothing: see MESSAGE_EPOCH_NO_WAIT */
    MESSAGE_RETRY = 'R',   /* nothing is locked, and a later attempt may work; body: an error reply */
    MESSAGE_CHANGED = 'W', /* nothing is locked, because a watched key has changed */
    MESSAGE_REFUSED = 'E', /* nothing is locked; body: an error reply */
    /* Between the vote and the decision (work_rounds.c). Epoch: the vote's; body: for a search the epoch
     * of the slot map plus 1, and otherwise 0; then the questions. The lock stays, whatever the answer is. */
    MESSAGE_QUESTIONS = 'K',
    MESSAGE_ANSWERS = 'k',
    /* Just before a COMMIT, if bundles_clock was not 0 (server/pubsub/bundle.h). Epoch: the stamp; body: the
     * parts, and the position of each command and event in the writes. */
    MESSAGE_BUNDLE = 'B',
    MESSAGE_COMMIT = 'C',  /* epoch: the vote's; body: the writes of each request, then any trace */
    MESSAGE_APPLIED = 'D', /* body: the replies for each request */
    MESSAGE_UNKNOWN = 'U', /* it has no lock, or no longer; body: as for APPLIED, if it kept that */
    MESSAGE_ABORT = 'A',   /* body: not empty if an attempt with more keys follows; older servers ignore it */
    MESSAGE_INQUIRE = 'Q',
    MESSAGE_WORKING = 'w', /* the transaction is on its way to its commit; older servers ignore it */
    MESSAGE_AUDIT = 'a',   /* belongs to no transaction (audit.h), and is answered by the next */
    MESSAGE_TALLIES =
        'n', /* body: the origins of its locks; then pairs of an origin and the applied numbers */
    /* These two belong to no transaction (script_search.h). */
    MESSAGE_FIND_SCRIPTS = 's', /* body: digests */
    MESSAGE_SCRIPTS =
        't', /* body: of each that was found, whether it is from SCRIPT LOAD, its age, its text */
    /* The next bytes of a message that is larger than MESSAGE_PIECE_BYTES, in a command of their own. Epoch:
     * the number of earlier pieces on this connection. */
    MESSAGE_PIECE = 'S',
};

/* The epoch of a RETRY whose cause is a reserved key (discovery.h). Older servers ignore it. */
#define MESSAGE_EPOCH_RESERVED UINT32_MAX
/* The epoch of a PREPARE that must not wait, because a later shard may hold its lock already. Older servers
 * would wait, so see shard_link.is_uncontended. */
#define MESSAGE_EPOCH_NO_WAIT 1

#define MESSAGE_PIECE_BYTES ((size_t)256 << 10) /* well below the least proto-max-bulk-len */
/* The reply to a command without messages, from a server that takes pieces. Older ones reply OK. */
#define MESSAGE_GREETING "PIECES"

/* The bits of the first field of a PREPARE. */
enum prepare_flags {
    PREPARE_WRITES = 1,
    PREPARE_NEEDS_MEMORY = 2,
    PREPARE_KEEPS_LOCK =
        4,                /* a read-only transaction's lock outlasts READ_LOCK_MS; older servers ignore it */
    PREPARE_RESERVES = 8, /* its first key (reservation.h); older servers ignore it */
    PREPARE_NO_VALUES = 16,       /* its keys' values may stay on disk; older servers ignore it */
    PREPARE_VALUES_THAT_FIT = 32, /* the same if they are too many; older servers ignore it */
    PREPARE_MARKED_VALUES = 64,   /* see LOCK_MARKED_VALUES; older servers ignore it */
    PREPARE_ONLY_MOVES = 128,     /* the memory is for MEMORY_MOVES; older servers ignore it */
};
#define READ_LOCK_MS 1500 /* a read-only transaction's lock is dropped before its waiters would fail */
/* The bits from this one on are the coordinator's feature level. */
#define PREPARE_LEVEL_SHIFT 8

struct message {
    enum message_type type;
    uint64_t epoch;
    struct slice id, body;
};

void message_put(struct buf *out, const struct message *m);
/* Returns false at the end, and after a malformed message. */
bool message_next(struct fields *r, struct message *m);

/* An id is the text "<group> <epoch> <run> <counter>". It names the primary that made it. */
void transaction_id_put(struct buf *out, const char *group, uint64_t epoch, const char *run,
                        uint64_t counter);
bool transaction_id_parse(struct slice id, struct slice *group, uint64_t *epoch);

#endif
