/* The handler of the HELP subcommand of any container. */
#ifndef TORC_SUPPORT_HELP_H
#define TORC_SUPPORT_HELP_H

#include "common/commands/describe.h"
#include "server/keyspace/request/call.h"

static inline void cmd_help(struct call *call) {
    describe_help(call->reply, call->argv[0], command_by_id(call->spec->parent));
}

#endif
