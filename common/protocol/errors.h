/* The errors on which one process acts when another sends them. docs/internals/protocol.md explains them. */
#ifndef TORC_PROTOCOL_ERRORS_H
#define TORC_PROTOCOL_ERRORS_H

#include "common/base/slice.h"
#include "common/protocol/compat.h"

/* A code is the first word of an error. */
/* clang-format off */
#define REDIS_ERROR_CODES(X) \
    X(ASK) X(BUSY) X(BUSYKEY) X(CLUSTERDOWN) X(CROSSSLOT) X(ERR) X(EXECABORT) X(IOERR) X(LOADING) \
    X(MASTERDOWN) X(MISCONF) X(MOVED) X(NOAUTH) X(NOGROUP) X(NOMASTERLINK) X(NOPERM) X(NOPROTO) \
    X(NOREPLICAS) X(NOSCRIPT) X(NOTBUSY) X(OOM) X(READONLY) X(TRYAGAIN) X(WRONGPASS) X(WRONGTYPE)
#define TORC_ERROR_CODES(X) \
    X(CONFLICT) X(LOGIN) X(MISFIT) X(NOTHOME) X(NOTLOCAL) X(NOTSHARED) X(OTHER) X(REPLYOOM) \
    X(UNCONFIRMED) X(UPGRADE) X(WOULDBLOCK)
/* clang-format on */

#define ERROR_ENUM(name, ...) ERROR_##name,
enum error_code { REDIS_ERROR_CODES(ERROR_ENUM) TORC_ERROR_CODES(ERROR_ENUM) COMPAT_ERRORS(ERROR_ENUM) };

/* `message` has no leading dash, and may have a line end. For a whole reply, see resp_is_error. */
bool error_is(struct slice message, enum error_code code);
/* If `message` says that EXEC was refused as a whole, returns the error that caused it; otherwise `message`.
 */
struct slice error_cause(struct slice message);
/* The name of the shard that a coordinator could not reach. Empty for any other error. */
struct slice error_unreached_shard(struct slice message);

/* What an error says about its request. Callers test for several kinds at once. */
enum error_kind {
    ERROR_KIND_FINAL = 0,            /* the error is the request's outcome */
    ERROR_KIND_OTHER_ROUTE = 1 << 0, /* not run; another server or connection may run the request */
    ERROR_KIND_NO_PRIMARY = 1 << 1,  /* not run, because the server is down, loading or replaced */
    ERROR_KIND_TOO_EARLY = 1 << 2,   /* not run, because of a lock or a slot move */
    ERROR_KIND_REFUSED = 1 << 3,     /* not run, because the primary cannot take the request for now */
    ERROR_KIND_IN_DOUBT = 1 << 4,    /* the request may have run */
};
/* After these kinds of error, a proxy may resend the request or ask for its outcome. So a server keeps no
 * receipt of such an error. */
#define ERROR_KINDS_PASSING                                                                                  \
    (ERROR_KIND_OTHER_ROUTE | ERROR_KIND_NO_PRIMARY | ERROR_KIND_TOO_EARLY | ERROR_KIND_IN_DOUBT)

/* `reply` is a whole reply of any type, or empty. */
enum error_kind error_kind_of(struct slice reply);

#endif
