/* SWAPDB on several shards. */
#ifndef TORC_PROXY_SWAP_H
#define TORC_PROXY_SWAP_H

#include "proxy/clients/client.h"

/* Returns false if it is another command, or if there is only one shard. */
bool swap_take(struct client *c, const struct command_spec *spec, const struct slice *argv);

#endif
