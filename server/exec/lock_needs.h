/* Which locks of transactions across shards (server/keyspace/state/txn_records.h) a request has to wait for:
 *
 *      a command                   those of its keys
 *      EXEC                        those of its commands, and of its watched keys
 *      a script, SORT, TS.ADD, …   all in the slots of its keys and patterns
 *      FLUSHALL, SWAPDB, …         all */
#ifndef TORC_EXEC_LOCK_NEEDS_H
#define TORC_EXEC_LOCK_NEEDS_H

#include "server/keyspace/request/call.h"
#include "server/keyspace/state/txn_records.h"

/* Zero-initialised, it needs nothing. */
struct lock_needs {
    struct txn_key *keys; /* owned; the names are borrowed from the request, until lock_needs_keep */
    size_t key_count, key_cap;
    struct slot_set *slots; /* owned; NULL: none */
    bool all;
    char *names; /* owned */
};

/* Replaces the contents of `needs`. */
void lock_needs_of(struct lock_needs *needs, const struct call *call);
/* Copies the names of the keys, so that the needs outlast the request. */
void lock_needs_keep(struct lock_needs *needs);
void lock_needs_deinit(struct lock_needs *needs);

/* The oldest of the locks that are needed and held, or NULL. */
const struct txn_record *lock_needs_blocker(const struct lock_needs *needs, const struct keyspace *ks);

/* A script cannot wait. Returns the error for one of its commands that meets a lock, or NULL. */
const char *lock_needs_check_script(const struct call *call);

#endif
