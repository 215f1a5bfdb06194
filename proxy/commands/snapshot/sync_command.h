/* REPLCONF and SYNC, as far as `redis-cli --rdb` and `--functions-rdb` use them. */
#ifndef TORC_PROXY_SYNC_COMMAND_H
#define TORC_PROXY_SYNC_COMMAND_H

#include "proxy/commands/core/call.h"

void sync_command_replconf(struct local_call *call);
void sync_command_run(struct local_call *call); /* queues its own reply */

#endif
