/* The commit gate for some keys: their writes are told to be done when they are on this server's disk, or on
 * so many replicas.
 *
 *      line SYNCED          positions of the append-only file's journal
 *      line REPLICAS 1 … 4  offsets of the stream that replicas follow
 *
 * Each line is a commit gate of its own (commit_gate.h): where keys were written, and up to where that is
 * safe. A session waits for the latest position of each line that its command wrote or could have seen. What
 * needs nothing of the kind pays one test. Replies that wait too long for replicas become errors: their write
 * stays. */
#ifndef TORC_EXEC_DURABILITY_H
#define TORC_EXEC_DURABILITY_H

#include "server/exec/commit_gate.h"
#include "server/exec/promises.h"

struct call;
struct keyspace;

/* What a session's replies wait for; exists while there is something. */
struct durability_wait {
    uint64_t positions[PROMISE_LINES]; /* 0: nothing */
};

struct durability {
    struct keyspace *keyspace; /* borrowed */
    struct commit_gate lines[PROMISE_LINES];
    struct promise_index index;
    uint32_t all;    /* lines that are promised of every key, a bit each */
    uint32_t active; /* of any */
    /* Set at boot; NULL: nobody. */
    void (*opened)(void *owner);                    /* some line moved */
    void (*failed)(void *owner, const char *error); /* replicas will not answer any more */
    void *owner;
};

void durability_init(struct durability *p, struct keyspace *ks);
void durability_deinit(struct durability *p);
/* From now on so much is promised: `replicas` of every key, and what `promises` (borrowed) say. */
void durability_configure(struct durability *p, const struct promises *promises, int replicas);

/* A call has run: notes what it wrote and what its reply could have seen. */
void durability_note_key(struct durability *p, struct session *s, struct slice key, uint64_t hash,
                         bool wrote);
void durability_note_all(struct durability *p, struct session *s, bool wrote);

/* A line is safe up to there. */
void durability_advance(struct durability *p, unsigned line, uint64_t position);
/* Up to where somebody waits for a line: 0, nobody does. */
uint64_t durability_awaited(const struct durability *p, unsigned line);
/* All that waits for replicas is answered by an error. */
void durability_fail_replica_waits(struct durability *p, const char *error);
/* Whether all of it is there; NULL is nothing. */
bool durability_reached(const struct durability *p, const struct durability_wait *wait);

/* Whether some of what is missing is for replicas to say. */
bool durability_awaits_replicas(const struct durability *p, const struct durability_wait *wait);

#endif
