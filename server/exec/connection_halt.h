/* Halts: how a proxy keeps its clients' order on a connection that many of them share.
 *
 *      proxy   CLIENT CAPA torc-halt ""   A   B        C   D   CLIENT CAPA torc-resume ""   C   D
 *      server  UNDERSTOOD                 a   >halt    skipped OK                           c   d
 *
 * A request that must be sent again, or would wait long, gets a push in place of its reply. The requests
 * behind it are skipped without a reply until the proxy resumes. So none of them overtakes it, and the proxy
 * knows at once that none has run (proxy/ordering/detour.h). No script can produce that push. */
#ifndef TORC_EXEC_CONNECTION_HALT_H
#define TORC_EXEC_CONNECTION_HALT_H

#include "server/keyspace/request/call.h"
#include "server/keyspace/request/session.h"

#define HALT_AFTER_MS    100 /* a shared connection does not wait for a lock or a hold of this age */
#define HALT_FOR_DISK_MS 5   /* nor for a read or write of values on disk that takes so long */

/* Reads at a replica have no order to keep. */
static inline bool exec_may_halt(const struct session *s) {
    return (s->flags & (SESSION_MAY_HALT | SESSION_READONLY)) == SESSION_MAY_HALT;
}

/* Halts the session at this call, which must have changed and replied nothing, and discards an open MULTI.
 * Returns false, and does nothing, if the session cannot halt or the call is part of EXEC or a script. */
bool exec_halt(struct call *call);
/* The same for a call that could wait instead, for anything but a lock or a move. */
static inline bool exec_halt_wait(struct call *call) {
    return call->session->flags & SESSION_HALTS_WAITS && exec_halt(call);
}

/* For dispatch: halts instead of this refusal if the proxy would resend the request, and its order matters to
 * several slots. */
bool exec_halt_instead_of(struct call *call, const char *error);
/* For dispatch: takes a request of a halted session. */
void exec_skip_halted(struct session *s, const struct slice *argv, int argc);

#endif
