/* The commands of the stream type, file by file. */
#include "server/commands/support/helpers.h"

extern const struct command_binding stream_bindings[];
extern const struct command_binding stream_delete_bindings[];
extern const struct command_binding stream_group_bindings[];
extern const struct command_binding stream_idempotent_bindings[];
extern const struct command_binding stream_info_bindings[];
extern const struct command_binding stream_pending_bindings[];
extern const struct command_binding stream_range_bindings[];
extern const struct command_binding stream_read_bindings[];
extern const struct command_helpers stream_read_helpers[];

static const struct command_binding *const bindings[] = {
    stream_bindings,
    stream_delete_bindings,
    stream_group_bindings,
    stream_idempotent_bindings,
    stream_info_bindings,
    stream_pending_bindings,
    stream_range_bindings,
    stream_read_bindings,
    NULL,
};

const struct type_commands stream_commands = {.bindings = bindings, .helpers = stream_read_helpers};
