/* Copies the Redis functions to a shard that joins. Applications load them once through the proxy and
 * expect them on every shard.
 *
 *      new shard in the map ─► FUNCTION DUMP on an older shard ─► FUNCTION RESTORE … REPLACE
 *
 * The first thread does this, and keeps retrying while the new shard or all older ones are down. */
#ifndef TORC_PROXY_FUNCTION_SYNC_H
#define TORC_PROXY_FUNCTION_SYNC_H

#include "proxy/servers/servers.h"

struct function_sync;

struct function_sync *function_sync_create(struct servers *s);
void function_sync_tend(struct function_sync *n); /* called from the timer; `n` may be NULL */
/* Call only after all requests have ended. *n may be NULL. */
void function_sync_destroy(struct function_sync **n);

#endif
