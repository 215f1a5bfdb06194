/* A handler that runs ahead of its request, in slices on a fiber (docs/internals/slices.md).
 *
 *      read the sources ─► compute, with yield points ─┬─► reply, and return
 *                                                      └─► sliced_commit ┄┄► store, journal, reply
 *
 * Until sliced_commit, the handler has a copy of the call with a session of its own, and must change nothing.
 * The rest runs without a break, as the real request. */
#ifndef TORC_KEYSPACE_SLICED_H
#define TORC_KEYSPACE_SLICED_H

#include "server/ds/pace.h"
#include "server/keyspace/request/call.h"

/* --- for handlers --- */

bool sliced_await_request(struct entry *result);
/* Ends the computing. If it returns false, the command is given up: `result`, which may be NULL, has been
 * freed, and the handler returns without touching a key or an entry. */
static inline bool sliced_commit(struct entry *result) {
    return !pace_is_on() || sliced_await_request(result);
}
/* key_read_name for a key that one of the command's patterns names. It is a yield point, and its result
 * is valid until the next one. If the value cannot be read from disk, it sets *error for the client. */
const struct entry *sliced_read_by_pattern(struct call *call, struct slice name, const char **error);

/* --- for dispatch --- */

struct sliced {
    enum { SLICED_COMPUTES, SLICED_AWAITS_REQUEST, SLICED_RETURNED } state;
    bool is_outdated; /* something that it has read may have changed */
    int64_t due_ms;   /* the earliest deadline of the keys that it has read */
    int64_t bytes;    /* that it has allocated */
    uint64_t cycles;  /* that it has taken */
    struct call call;
    struct session session;

    command_handler *handler; /* NULL once it has begun */
    struct fiber *fiber;      /* borrowed */
    struct slice *words;      /* owned */
    struct pacer pacer;
    uint64_t until;
};

/* Copies the call. */
void sliced_init(struct sliced *s, const struct call *call, command_handler *handler, struct fiber *fiber);
/* Gives the command up, unless it was completed. It must not be computing. */
void sliced_deinit(struct sliced *s);
/* Computes for so many elements, and then until that moment, in clock_cycles. */
void sliced_advance(struct sliced *s, size_t elements, uint64_t until);
/* Whether the call is the same command, and would get the same reply. */
bool sliced_matches(const struct sliced *s, const struct call *call);
/* Takes the handler's place in the real call. False: nothing was done, and the handler has to run. */
bool sliced_complete(struct sliced *s, struct call *call);

#endif
