/* What a data set knows about transactions across shards (server/coordination/transaction): the locks of a
 * participant, and the commit records of a coordinator. They are not keys, and survive FLUSHALL. The journal
 * carries each change as `PING "torc-txn <record>"`, which other servers ignore, and snapshots carry each
 * record as an aux field `torc-txn`. So a promoted replica or a restarted server has the records that belong
 * to its keys.
 *
 *      lock <id> <payload> <db> <key> <db> <key> …        unlock <id>
 *      commit <id> <payload>                              forget <id>
 *
 * Every field after the first word is written as `<length>:<bytes>`. Ids and payloads are opaque here.
 *
 * A locked key neither expires nor is evicted. server/coordination/transaction/lock_queue.h makes commands
 * wait for it. */
#ifndef TORC_KEYSPACE_TXN_RECORDS_H
#define TORC_KEYSPACE_TXN_RECORDS_H

#include "server/keyspace/state/registry.h"

#define TXN_STUCK_MS 2000 /* a record of this age belongs to a transaction that makes no progress */

/* Its owner is the keyspace. A server without cluster mode ignores records. */
extern const struct state_kind txn_records_state;

/* Locks the keys under a new id. None of them may be locked, so call it in a turn that the lock queue has
 * granted. A key may be named twice. Everything is copied. The caller ends the unit (unit_end). */
const struct txn_record *txn_lock(struct keyspace *ks, struct slice id, struct slice payload,
                                  const struct txn_key *keys, size_t key_count, bool journaled);
/* Writes a commit record under a new id. Call it between unit_exec_begin and unit_exec_end, with the
 * transaction's own effects. */
const struct txn_record *txn_commit(struct keyspace *ks, struct slice id, struct slice payload);
/* Releases a lock or drops a commit record, frees it, and journals that if the record was journaled. To apply
 * and unlock in one unit, call it between unit_exec_begin and unit_exec_end. Waiting commands and requests go
 * on later in the turn, never from within this call. */
void txn_record_drop(struct keyspace *ks, const struct txn_record *record);

/* These return NULL if there is none. */
const struct txn_record *txn_record_find(const struct keyspace *ks, enum txn_record_kind kind,
                                         struct slice id);
/* The record after `record`, or the oldest if that is NULL. */
const struct txn_record *txn_record_next(const struct keyspace *ks, enum txn_record_kind kind,
                                         const struct txn_record *record);
const struct txn_record *txn_lock_of(const struct keyspace *ks, int db, struct slice key);
const struct txn_record *txn_oldest_lock_in(const struct keyspace *ks, const struct slot_set *slots);
#define TXN_RECORDS_FOR(record, ks, kind)                                                                    \
    for (const struct txn_record *record = NULL; (record = txn_record_next(ks, kind, record)) != NULL;)

size_t txn_record_count(const struct keyspace *ks, enum txn_record_kind kind);
bool txn_record_is_stuck(const struct keyspace *ks, const struct txn_record *record);
/* A lock is idle when it has had no sign of work for TXN_STUCK_MS. */
void txn_lock_note_work(struct keyspace *ks, struct slice id);
bool txn_lock_is_idle(const struct keyspace *ks, const struct txn_record *lock);
/* The wall clock was set forwards by so much. The records keep their ages. */
void txn_records_clock_was_set(struct keyspace *ks, int64_t by_ms);

#endif
