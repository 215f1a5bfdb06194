/* Everything that waits for locks (server/keyspace/state/txn_records.h), in order of arrival: the commands of
 * clients, and the steps of transactions.
 *
 *      lock_queue_enter ─► waits for locks, earlier waiters, moves, pauses ─► turn(LOCK_GRANTED)
 *                                                                               └─► txn_lock, or execute
 *
 * A turn is a moment at which the keys are free, their values are in memory, and the server may write. It
 * reserves nothing: a participant takes its lock within the callback, and a coordinator executes there. Slots
 * may have moved during the wait, so the callback checks ownership first. */
#ifndef TORC_TRANSACTION_LOCK_QUEUE_H
#define TORC_TRANSACTION_LOCK_QUEUE_H

#include "server/keyspace/state/txn_records.h"

/* A lock that is idle for so long makes its waiters fail with TRYAGAIN. The lock itself never times out. */
#define LOCK_STUCK_MS TXN_STUCK_MS
#define LOCK_STUCK_ERROR                                                                                     \
    "TRYAGAIN A key is locked by a transaction across shards that has not finished. Nothing was executed"

struct lock_queue; /* `struct server` has it; transaction.c updates it */
struct fetch_pass;
struct session;

enum lock_purpose {
    /* A participant will call txn_lock. It also waits for earlier waiters with any of its keys, and while
     * eviction loses ground. */
    LOCK_TO_PREPARE,
    /* A coordinator will execute on its own keys, which may be none. It also waits during a backup's cut. */
    LOCK_TO_EXECUTE,
    /* Any other write to the journal: applying, unlocking, dropping a commit record. It names no keys, and
     * waits only while the data must stand still (CLIENT PAUSE, a slow script, the start of a backup). */
    LOCK_TO_FINISH,
};

/* Which values come back from disk before a turn. */
enum lock_values {
    LOCK_ALL_VALUES,
    LOCK_NO_VALUES,
    LOCK_MARKED_VALUES,   /* those whose keys are named twice in a row, or whose sizes are outdated */
    LOCK_VALUES_THAT_FIT, /* all, or else the first few: a script reads the others as it runs */
};

enum lock_outcome {
    LOCK_GRANTED,
    LOCK_REFUSED,     /* see `error`; never for LOCK_TO_FINISH */
    LOCK_BUSY,        /* the request would have to wait; only with `never_waits` */
    LOCK_NOT_PRIMARY, /* the server is not the primary, or no longer in the same epoch */
};

/* Embed it, zero-initialised, and fill in the first part. It may be used again once its turn has begun. */
struct lock_request {
    enum lock_purpose purpose;
    const struct txn_key *keys; /* borrowed until the turn; a key may be named twice */
    size_t key_count;
    enum lock_values values; /* of those keys */
    bool never_waits;
    /* Optional, for LOCK_TO_FINISH: names the values that it needs. */
    void (*name_values)(struct lock_request *request, struct fetch_pass *pass);
    /* Called once, between two commands and outside any unit. It may free the request. */
    void (*turn)(struct lock_request *request, enum lock_outcome outcome);

    const char *error;          /* during its turn: a needed lock is stuck, or a value cannot be read */
    bool has_waited;            /* during its turn: the request could not be served at once */
    struct lock_waiter *waiter; /* the queue's; NULL: it does not wait */
};

/* Never calls back from within. If nothing is in the way, the turn comes after the requests of this turn of
 * the event loop, and before its replies are sent. There is no timeout. */
void lock_queue_enter(struct lock_queue *q, struct lock_request *request);
/* Withdraws a request. Does nothing if it does not wait. */
void lock_queue_leave(struct lock_queue *q, struct lock_request *request);
/* Whether the request waits for something that is making progress: a lock that is not idle, a long command,
 * or a disk that does not hang. */
bool lock_request_awaits_work(const struct lock_request *request);

/* For backups: while `active` says so, coordinators get no turn to execute. */
void lock_queue_set_commit_hold(struct lock_queue *q, bool (*active)(void *owner), void *owner);

/* All borrowed. */
struct lock_queue_parts {
    struct io *io;
    struct keyspace *keyspace;
    struct exec *exec;
    const struct persist *persist;
    const struct guard *guard;
};

/* For the server, in cluster mode. Destroy the queue after exec; it accepts NULL. */
struct info_registry;
struct lock_queue *lock_queue_create(const struct lock_queue_parts *parts);
void lock_queue_destroy(struct lock_queue **q);
/* Call before a session is freed. `owner` is the queue. */
void lock_queue_forget_session(void *owner, struct session *s);
void lock_queue_register_info(struct lock_queue *q, struct info_registry *registry);
/* Call before the requests of a turn. */
void lock_queue_turn_begin(struct lock_queue *q);
/* Call after them. Gives turns and resumes sessions. */
void lock_queue_update(struct lock_queue *q);
bool lock_queue_has_work(const struct lock_queue *q);

struct lock_queue_stats {
    uint64_t command_waits, request_waits; /* commands and lock requests that met a lock */
    uint64_t stuck;                        /* those of them that failed because the lock was too old */
};
const struct lock_queue_stats *lock_queue_stats(const struct lock_queue *q);

#endif
