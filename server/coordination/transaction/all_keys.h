/* FLUSHDB, FLUSHALL and SWAPDB as one transaction on all shards. Each shard runs the command itself, under a
 * lock on all keys (TXN_ALL_KEYS_DB).
 *
 * That lock stops a whole shard, so it must not be held while another shard is down or makes writes wait.
 * Each attempt therefore has two batches:
 *
 *      the probe     each shard waits for its turn, locks, unlocks at once, and answers when that is safe
 *      the commit    each shard keeps its lock. One that would have to wait, except for a young lock, refuses
 */
#ifndef TORC_TRANSACTION_ALL_KEYS_H
#define TORC_TRANSACTION_ALL_KEYS_H

#include "common/base/fields.h"
#include "common/commands/across.h"
#include "server/coordination/transaction/parts.h"

/* What each shard checks in its turn. It ends the body of PREPARE. */
struct all_keys_terms {
    struct command_words command;
    uint64_t map_epoch; /* of the coordinator's plan */
    bool is_probe;
};

void all_keys_put_terms(struct buf *body, const struct all_keys_terms *terms);
/* The command's argv is in `room`. Returns false if the terms are damaged. */
bool all_keys_read_terms(const struct transaction_parts *parts, struct fields *body, struct buf *room,
                         struct all_keys_terms *terms);

/* The error if this shard cannot promise to run the command, or NULL. */
const char *all_keys_refusal(const struct transaction_parts *parts, const struct command_words *command);

#endif
