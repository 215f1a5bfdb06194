/* Lets a hook close a connection in place of the error with which it refuses a request, or ends its wait. The
 * replies to earlier requests are still sent. */
#ifndef TORC_EXEC_SILENT_CLOSE_H
#define TORC_EXEC_SILENT_CLOSE_H

#include "server/keyspace/request/proxy_session.h"
#include "server/keyspace/request/session.h"

/* Proxies, peers and clients that have asked for redirects act on the error, so they must get it. */
static inline bool silent_close_applies(const struct session *s) {
    return !proxy_session_is(s) && !(s->flags & (SESSION_INTERNAL | SESSION_PEER | SESSION_REDIRECTS));
}

static inline void silent_close(struct session *s) {
    s->flags |= SESSION_REPLY_OFF;
    session_close(s, true);
}

#endif
