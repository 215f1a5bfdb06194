/* Sorts the requests that a server has skipped after a halt (detour.h): those that stay on the connection,
 * and those that leave it. */
#ifndef TORC_PROXY_SKIPPED_REQUESTS_H
#define TORC_PROXY_SKIPPED_REQUESTS_H

#include "proxy/servers/backend.h"

/* For traffic.halted. */
void skipped_requests_sort(struct backend *b, struct request *skipped);

/* Whether `r`, a command of a transaction, has failed only because it leaves the connection. Nothing of the
 * transaction has run, and its owner resends it on a side connection. */
bool skipped_request_has_left(const struct request *r);
/* The same for the reply to a request with fails_at_halt. */
bool skipped_request_is_error(const struct buf *reply);

#endif
