/* Waits until everything that this primary has journaled so far is safe (server/coordination/guard/safety.h).
 */
#ifndef TORC_TRANSACTION_SAFE_H
#define TORC_TRANSACTION_SAFE_H

#include "server/keyspace/state/txn_records.h"

struct durability_wait;
struct safe_waits; /* `struct server` has it; the server starts, updates and stops it */

/* Embed it, zero-initialised, and set `done`. It may be used again once `done` has been called. */
struct safe_wait {
    /* Called once, between two commands and outside any unit. It may free the wait. `safe` is false if the
     * server is no longer the primary of the epoch in which the wait began: then nothing may be sent. */
    void (*done)(struct safe_wait *wait, bool safe);
    const struct durability_wait *messages; /* borrowed; those that it also waits for, or NULL */

    /* safe.c's: */
    bool waiting;
    struct link link;
    uint64_t epoch, stream_offset, journal_position;
    uint32_t promised; /* bit set of enum promise_line */
};

/* Call it after the unit has ended. `keys` are those whose promises apply; they are read only now, and may be
 * none. Never calls back from within. If the journal is safe already, `done` is called before the replies of
 * this turn are sent. */
void safe_wait_begin(struct safe_waits *waits, struct safe_wait *wait, const struct txn_key *keys,
                     size_t key_count);
/* Does nothing if it is not waiting. */
void safe_wait_cancel(struct safe_wait *wait);

/* For the server, in cluster mode. The arguments are borrowed. Destroying accepts NULL. */
struct guard;
struct io;
struct safe_waits *safe_waits_create(struct io *io, const struct guard *guard);
void safe_waits_destroy(struct safe_waits **waits);
/* Ends the waits that are over. */
void safe_waits_update(struct safe_waits *waits);
/* Call before the turn's writes are sent to the replicas. Asks them and the disk for what the waits need. */
void safe_waits_ask(struct safe_waits *waits);
bool safe_waits_have_work(const struct safe_waits *waits);

#endif
