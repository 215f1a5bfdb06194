/* Keeps long replies inside the memory of the machine or container. A request whose reply has no room waits
 * until the server has made some, and no other request waits for it. */
#ifndef TORC_EXEC_REPLY_BACKPRESSURE_H
#define TORC_EXEC_REPLY_BACKPRESSURE_H

#include "server/keyspace/request/wait.h"

struct compactor;

struct reply_backpressure {
    struct keyspace *keyspace; /* borrowed, as is the compactor; NULL: replies never wait */
    struct compactor *compactor;
    struct wait_queue waiters;
    bool is_busy; /* there may be waiters, or a resumed session */
    /* The session that was resumed last, until its request has run. It gets the room that it waited for. */
    const struct session *resumed;
    bool is_last_try; /* `resumed` runs for the last time, because no more room can be made */
    int64_t resumed_ms, resumed_since_ms; /* the end and the start of that session's wait */
    int64_t reviewed_ms;
    int64_t advanced_ms; /* when the head of the queue was last resumed */
    uint64_t first_pass; /* of compaction, since the waiting requests last made progress */
    /* The latest measurement of resident memory, and the used memory at that time. */
    int64_t measured_ms;
    size_t resident_bytes, used_bytes;
};

void reply_backpressure_init(struct reply_backpressure *p, struct keyspace *ks, struct compactor *compactor);

/* Whether the unsent replies of all clients have outgrown their headroom. */
bool replies_pile_up(const struct keyspace *ks);
/* Whether a reply that has `bytes` may take `more`. `waiter` is its session if the request could wait
 * instead, and NULL otherwise. */
bool reply_backpressure_has_room(struct reply_backpressure *p, const struct session *waiter, size_t bytes,
                                 size_t more);
/* A script is about to copy a reply into Lua, which cannot use the idle pages of the heap. */
void reply_backpressure_before_copy(struct reply_backpressure *p, size_t bytes);
/* Holds a request that has changed and replied nothing, until a reply of `bytes` has room.
 * Returns false if waiting cannot help. */
bool reply_backpressure_hold(struct reply_backpressure *p, struct session *s, size_t bytes);
/* The session's request has run or has been refused, or the session is gone. */
void reply_backpressure_done(struct reply_backpressure *p, const struct session *s);
/* Resumes one waiting request, if that is due. Call it in each turn while `is_busy`. */
void reply_backpressure_review(struct reply_backpressure *p);

#endif
