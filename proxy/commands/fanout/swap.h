/* SWAPDB on several shards that run no transaction for it (flush.h). */
#ifndef TORC_PROXY_SWAP_H
#define TORC_PROXY_SWAP_H

#include "proxy/clients/client.h"

/* Returns false if it is another command, or if there is only one shard. */
bool swap_take(struct client *c, const struct command_spec *spec, const struct slice *argv);
/* The same for a deferred request (deferred.h), whose client is still there. */
void swap_run(struct request *whole, const struct slice *argv);

#endif
