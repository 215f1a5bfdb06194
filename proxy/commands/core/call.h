/* The arguments of a handler for a command that the proxy answers itself. local.c has the table of
 * handlers. */
#ifndef TORC_PROXY_CALL_H
#define TORC_PROXY_CALL_H

#include "proxy/commands/core/commands.h"

struct local_call {
    struct client *client;
    struct commands *commands;
    const struct command_spec *spec;
    const struct slice *argv; /* borrowed */
    int argc;
    struct resp_writer *reply; /* NULL: the handler queues its own reply */
};

#endif
