/* Sorts the requests that a server has skipped after a halt (detour.h): those that stay on the connection,
 * and those that leave it. */
#ifndef TORC_PROXY_HALTS_H
#define TORC_PROXY_HALTS_H

#include "proxy/servers/backend.h"

/* For traffic.halted. */
void halts_sort(struct backend *b, struct request *skipped);

/* Whether `r`, a command of a transaction, has failed only because it leaves the connection. Nothing of the
 * transaction has run, and its owner resends it on a side connection. */
bool halts_took(const struct request *r);
/* The same for the reply to a request with fails_at_halt. */
bool halts_is_error(const struct buf *reply);

#endif
