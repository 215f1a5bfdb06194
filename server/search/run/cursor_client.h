/* What the store of cursors needs to know of a command's session and of the options. */
#ifndef TORC_SEARCH_RUN_CURSOR_CLIENT_H
#define TORC_SEARCH_RUN_CURSOR_CLIENT_H

#include "server/keyspace/request/call.h"
#include "server/search/catalog/catalog.h"

/* Valid during this command. */
struct search_cursor_client search_cursor_client_of(struct search_catalog *catalog, const struct call *call);

/* A cursor outlives its transaction or script, so it is opened within the ordinary room of the working
 * memory. Afterwards, pass the result to keyspace_widen_room. */
bool search_cursor_narrow_room(const struct call *call);

#endif
