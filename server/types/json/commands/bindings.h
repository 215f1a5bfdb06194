/* The handlers of the JSON commands, by file. */
#ifndef TORC_JSON_COMMANDS_BINDINGS_H
#define TORC_JSON_COMMANDS_BINDINGS_H

#include "commands/command_ids.h"
#include "server/commands/support/helpers.h"

extern const struct command_binding json_read_bindings[], json_change_bindings[];

#endif
