/* A shard that joins is given the functions of the others: whoever loaded them did it once, through the
 * proxy.
 *
 *      the map has a new shard ─► FUNCTION DUMP, to one that was there before ─► FUNCTION RESTORE … REPLACE
 *
 * The first thread does it, and goes on trying while the new one, or every other, is away. */
#ifndef TORC_PROXY_FUNCTION_SYNC_H
#define TORC_PROXY_FUNCTION_SYNC_H

#include "proxy/servers/servers.h"

struct function_sync;

struct function_sync *function_sync_create(struct servers *s);
void function_sync_tend(struct function_sync *n); /* now and then; NULL is fine, as below */
/* After all that was under way has ended. */
void function_sync_destroy(struct function_sync **n);

#endif
