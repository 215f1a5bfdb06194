/* What a shard checks before it takes part in a transaction, as a participant or as the coordinator: that it
 * owns the keys, that it accepts writes, and that no watched key has changed.
 *
 * A proxy watches keys on one connection and sends EXEC on another, often to another server. It names each
 * watching connection by a token, "watcher:<client id>:<run>:<group>". */
#ifndef TORC_TRANSACTION_ADMISSION_H
#define TORC_TRANSACTION_ADMISSION_H

#include "server/coordination/transaction/parts.h"
#include "server/exec/linked_keys.h"
#include "server/keyspace/state/txn_records.h"

/* Keys with names of their own. Zero-initialised is empty. */
struct key_list {
    struct buf fields;    /* the database and the name of each key (fields.h); append to it freely */
    struct txn_key *keys; /* as of the last key_list_index; they point into `fields` */
    size_t count;
};

void key_fields_put(struct buf *fields, const struct txn_key *keys, size_t count);
/* Fills `keys` from `fields`. Returns false if these are malformed, or name a database that does not exist.
 */
bool key_list_index(struct key_list *list, const struct keyspace *ks);
size_t key_list_memory(const struct key_list *list);
void key_list_deinit(struct key_list *list);
enum link_span key_list_link_span(const struct key_list *list, struct keyspace *ks);
/* Whether any of the keys is locked. */
bool key_list_has_lock(const struct key_list *list, const struct keyspace *ks);

#define ADMISSION_MOVING_ERROR "TRYAGAIN Slots of the transaction are being moved. Nothing was executed"
bool admission_owns_keys(struct keyspace *ks, const struct key_list *list);
/* Whether this server has the map of that epoch, and serves all its slots. If that holds for every shard, a
 * search sees each key once. */
bool admission_may_search(const struct transaction_parts *parts, uint64_t map_epoch);
/* Whether the group may coordinate a transaction with these keys, none of which is confined to another site.
 * If not, the reply replaces the contents of `error`. */
bool admission_may_coordinate(const struct transaction_parts *parts, const struct record_group *group,
                              const struct txn_key *keys, size_t count, struct buf *error);
/* The error that a write would get now (OOM, MISCONF, NOREPLICAS), or CROSSSLOT if a replica could be
 * promoted that would not keep the transaction's records, or NULL. It may evict keys. */
const char *admission_refuses_writes(const struct transaction_parts *parts, bool needs_memory);

void watcher_token_put(struct buf *out, const struct guard *g, const struct session *s);
/* Takes the first token off a list that is separated by spaces. Returns false at its end. */
bool watcher_next(struct slice *tokens, struct slice *token);
/* Empty if the token is invalid. */
struct slice watcher_group(struct slice token);
/* These two consider only the tokens that name this server's group. A connection that is gone, or that
 * watches nothing, counts as a change. */
void watchers_put_keys(const struct transaction_parts *parts, struct slice tokens, struct buf *fields);
bool watchers_saw_change(const struct transaction_parts *parts, struct slice tokens);

#endif
