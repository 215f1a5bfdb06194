/* The locks and commit records of transactions across shards, indexed by id and by locked key. This is only
 * the container: state/txn_records.h says what they mean, and journals their changes. */
#ifndef TORC_KEYSPACE_TXN_TABLE_H
#define TORC_KEYSPACE_TXN_TABLE_H

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/slice.h"
#include "common/slots/pins.h"
#include "common/slots/slot_set.h"
#include <stdint.h>

#define TXN_ANY_DB (-1) /* when a lock is looked up */

struct txn_key {
    int db;
    struct slice name;
};

enum txn_record_kind { TXN_LOCK, TXN_COMMIT, TXN_RECORD_KINDS };

/* Read-only for its users. Do not keep a pointer beyond the turn, but look the id up again: a replica's
 * stream and a full sync replace records. */
struct txn_record {
    struct link link; /* in the list of its kind, oldest first */
    enum txn_record_kind kind;
    bool journaled;    /* false: a lock in memory only, which ends with this server's role as primary */
    int64_t since_ms;  /* when this process wrote, replayed or loaded it */
    int64_t worked_ms; /* the lock's age at its transaction's latest sign of progress */
    int64_t stamp_s;   /* history_clock.latest_s at since_ms; the transaction gets no lower stamp */
    struct slice id, payload;
    size_t key_count; /* 0 in a commit record */
    struct txn_key keys[];
};

/* Part of the keyspace. */
struct txn_table {
    struct link lists[TXN_RECORD_KINDS];
    struct map ids[TXN_RECORD_KINDS];
    struct map locked_keys;
    uint64_t releases; /* of locks, so far */
    /* Borrowed; NULL: none. A slot move waits for the locks in these slots, so no further one is granted. */
    const struct slot_set *closed_slots;
    bool commits_closed; /* the group is giving away its last slots, so it coordinates nothing further */
};

void txn_table_init(struct txn_table *t, uint64_t seed);
void txn_table_deinit(struct txn_table *t);
/* Adds a copy of `head`, with copies of its id, its payload and its `key_count` keys. The id must be new. */
struct txn_record *txn_table_add(struct txn_table *t, const struct pins *pins, const struct txn_record *head,
                                 const struct txn_key *keys);
/* Frees the record. */
void txn_table_remove(struct txn_table *t, const struct txn_record *record);
void txn_table_clear(struct txn_table *t);
/* NULL: the key is not locked. */
const struct txn_record *txn_table_lock_of(const struct txn_table *t, int db, struct slice key);
bool txn_lock_is_in(const struct txn_record *lock, const struct slot_set *slots);

/* A transaction's id without its counter. */
static inline struct slice txn_id_origin(struct slice id) {
    while (id.len && id.ptr[id.len - 1] != ' ')
        id.len--;
    return id;
}

#endif
