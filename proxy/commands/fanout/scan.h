/* SCAN over all shards: one after the other. */
#ifndef TORC_PROXY_SCAN_H
#define TORC_PROXY_SCAN_H

#include "proxy/clients/client.h"

/* Sends the client's SCAN to the shard that its cursor names. */
void scan_run(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc);

#endif
