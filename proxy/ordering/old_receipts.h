/* A server of release 0.5.0 does not number requests. It keeps the receipt of a request that VERB_NAME
 * precedes, and only the latest one of each sender. So the sender is a client on a connection, and only the
 * first request of its queue gets a name. A repeat is a new request there. */
#ifndef TORC_PROXY_OLD_RECEIPTS_H
#define TORC_PROXY_OLD_RECEIPTS_H

#include "proxy/servers/backend.h"

#define OLD_RECEIPTS_NAME_MAX 64

/* For traffic.names_request. */
void old_receipts_name(struct backend *b, struct request *r);
/* The name precedes MULTI, and its receipt has the reply to EXEC. Call when both are queued. */
static inline void old_receipts_extend(struct request *exec, const struct request *multi) {
    if (likely(multi->old_sender == 0)) return;
    exec->old_sender = multi->old_sender;
    exec->old_number = multi->old_number;
}
/* Whether `r`, which was sent on `b`, has a name there. */
bool old_receipts_cover(const struct backend *b, const struct request *r);
/* The argument of VERB_RECEIPT for such a request. */
void old_receipts_format(const struct backend *b, const struct request *r, char name[OLD_RECEIPTS_NAME_MAX]);
/* Whether that verb's answer proves that a request of this age has not run. */
bool old_receipts_prove_absence(struct slice answer, int64_t age_ms);

#endif
