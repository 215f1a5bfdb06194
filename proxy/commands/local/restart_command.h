/* SHUTDOWN RESTART [CHECK], the only form of SHUTDOWN that the proxy accepts. */
#ifndef TORC_PROXY_RESTART_COMMAND_H
#define TORC_PROXY_RESTART_COMMAND_H

#include "proxy/commands/core/call.h"

void restart_command(struct local_call *call);

#endif
