/* SLOWLOG GET, LATENCY HISTORY and LATENCY LATEST: what all shards have noted, as one log. */
#ifndef TORC_PROXY_LOGS_H
#define TORC_PROXY_LOGS_H

#include "proxy/clients/client.h"

/* True: the command is one of them, and was sent to all shards. */
bool logs_take(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc);

#endif
