/* What other modules may ask about holds (hold.c). */
#ifndef TORC_EXEC_HOLD_H
#define TORC_EXEC_HOLD_H

#include "server/exec/exec.h"

/* Replication never waits, nor does a part of something that is running already. */
static inline bool call_is_never_held(const struct call *call) {
    return (call->session->flags & (SESSION_REPLICA | SESSION_PRIMARY)) ||
           (call->flags & (CALL_IN_EXEC | CALL_REPLAYED));
}

/* Whether the session is in a hold that ends by itself within moments. Its client cannot know of such a hold,
 * so the request runs even if that client disconnects. */
bool hold_is_brief(const struct exec *x, const struct session *s);
/* Whether the session is held only so that its client writes or reads more slowly. These holds pass a session
 * with SESSION_LEFT_IN_HOLD, which can send no more. */
bool hold_is_backpressure(const struct exec *x, const struct session *s);

#endif
