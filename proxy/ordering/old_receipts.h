/* Receipts (recovery.h) for servers of release 0.5.0. Such a server does not number requests. It keeps a
 * receipt only for a request that VERB_NAME precedes, and only the latest receipt of each sender. So each
 * client on a connection is a sender of its own, and only the first request in a client's queue gets a name.
 * The server treats a resent request as a new one. */
#ifndef TORC_PROXY_OLD_RECEIPTS_H
#define TORC_PROXY_OLD_RECEIPTS_H

#include "proxy/servers/backend.h"

#define OLD_RECEIPTS_NAME_MAX 64

/* For traffic.names_request: sends VERB_NAME before `r`, if `r` can get a receipt. */
void old_receipts_name(struct backend *b, struct request *r);
/* Gives EXEC the name of its MULTI, because the receipt under that name holds the reply to EXEC. Call it once
 * both commands are queued. */
static inline void old_receipts_extend(struct request *exec, const struct request *multi) {
    if (likely(multi->old_sender == 0)) return;
    exec->old_sender = multi->old_sender;
    exec->old_number = multi->old_number;
}
/* Whether `r` was sent on `b` with a name, so that the server can be asked for its receipt. */
bool old_receipts_cover(const struct backend *b, const struct request *r);
/* Writes the name of `r`, which is the argument of VERB_NAME and VERB_RECEIPT. */
void old_receipts_format(const struct backend *b, const struct request *r, char name[OLD_RECEIPTS_NAME_MAX]);
/* Whether `answer`, a reply to VERB_RECEIPT, proves that a request sent `age_ms` ago has not run. */
bool old_receipts_prove_absence(struct slice answer, int64_t age_ms);

#endif
