/* Valkey's XX has widened the arity of SISMEMBER. Any other further argument is still refused as in Redis:
 * before MULTI queues the command. */
#ifndef TORC_COMMANDS_SURPLUS_H
#define TORC_COMMANDS_SURPLUS_H

#include "commands/command_ids.h"
#include "common/commands/command.h"

#define COMMAND_SURPLUS_ERROR "ERR wrong number of arguments for 'sismember' command"

static inline bool command_has_surplus(const struct command_spec *spec, const struct slice *argv, int argc) {
    return spec->id == CMD_SISMEMBER && argc > 3 && (argc > 4 || !slice_is(argv[3], "xx"));
}

#endif
