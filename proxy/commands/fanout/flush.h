/* FLUSHDB, FLUSHALL and SWAPDB in a deployment with several shards. They run as one transaction across all of
 * them (server/coordination/transaction/all_keys.h). */
#ifndef TORC_PROXY_FLUSH_H
#define TORC_PROXY_FLUSH_H

#include "proxy/clients/client.h"

/* Returns false for other commands and other maps. The client must have nothing in flight. */
bool flush_take(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc);

#endif
