/* Durability waits: a write to a key that has a promise (promises.h) is acknowledged only once it is on this
 * server's disk, or on a given number of replicas. Each such level is called a line.
 *
 *      line SYNCED          positions in the journal of the append-only file
 *      line REPLICAS 1 … 4  offsets in the replication stream
 *
 * Each line has its own commit gate (commit_gate.h), which records the position of each key's last write and
 * the position up to which writes are safe. On each line a session waits for the latest position that its
 * command wrote or could have read. Without promises a command pays for one branch. A reply that waits too
 * long for replicas becomes an error; the write is not undone. */
#ifndef TORC_DURABILITY_DURABILITY_H
#define TORC_DURABILITY_DURABILITY_H

#include "server/durability/commit_gate.h"
#include "server/durability/promises.h"

struct call;
struct keyspace;

/* A reply may also wait for its published messages (server/cluster/relay.h), and for their replicas
 * (server/pubsub/tail.h). Those lines come last, and their waits never fail. */
#define MESSAGES_LINE 2
#define RELAY_LINES   3
#define WAIT_LINES    (PROMISE_LINES + RELAY_LINES)

/* The positions that a session's replies wait for. Allocated only while there is one. */
struct durability_wait {
    uint64_t positions[WAIT_LINES]; /* 0: no wait on this line */
};

struct durability {
    struct keyspace *keyspace; /* borrowed */
    struct commit_gate lines[PROMISE_LINES];
    uint64_t relayed[RELAY_LINES]; /* no reply waits for the messages up to this number */
    bool awaits_relays;            /* some reply has waited for its messages */
    struct promise_index index;
    uint32_t all;    /* bit set of the lines that apply to every key */
    uint32_t active; /* bit set of the lines that apply to at least one key */
    /* Callbacks, set at boot; each may be NULL. */
    void (*opened)(void *owner); /* a line advanced, so replies may be released */
    /* The awaited replica acknowledgements will not come. */
    void (*failed)(void *owner, const char *error);
    /* A request of a proxy's shared connection is about to run, and its reply may have to wait. */
    void (*shared_request_begins)(struct session *s);
    void *owner;
};

void durability_init(struct durability *d, struct keyspace *ks);
void durability_deinit(struct durability *d);
/* Sets the requirements: every write needs `replicas` replicas (0: none), and matching keys need what
 * `promises` (borrowed) asks for. */
void durability_configure(struct durability *d, const struct promises *promises, int replicas);

/* Called after a command: records its write, if any, and makes the session wait for every write that the
 * reply could have seen. */
void durability_note_key(struct durability *d, struct session *s, struct slice key, uint64_t hash,
                         bool wrote);
/* Only records the write, for those that read the key later. */
void durability_note_write(struct durability *d, struct slice key, uint64_t hash);
void durability_note_all(struct durability *d, struct session *s, bool wrote);

/* Marks `line` as safe up to `position`, and releases the replies that waited for it. */
void durability_advance(struct durability *d, unsigned line, uint64_t position);
void durability_advance_relay(struct durability *d, unsigned relay_line, uint64_t number);
/* The position that `line` must reach to cover all its writes; 0 if none is outstanding. */
uint64_t durability_awaited(const struct durability *d, unsigned line);
/* Turns every reply that waits for replicas into `error`. */
void durability_fail_replica_waits(struct durability *d, const char *error);
/* Whether all positions of `wait` are safe. True for NULL. */
bool durability_reached(const struct durability *d, const struct durability_wait *wait);

/* Whether `wait` still needs an acknowledgement from a replica. */
bool durability_awaits_replicas(const struct durability *d, const struct durability_wait *wait);

#endif
