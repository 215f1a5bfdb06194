/* The commands of the string type, file by file. */
#include "server/commands/support/helpers.h"

extern const struct command_binding bitfield_bindings[];
extern const struct command_binding bitmap_bindings[];
extern const struct command_binding hyperloglog_bindings[];
extern const struct command_binding lcs_bindings[];
extern const struct command_binding rate_limit_bindings[];
extern const struct command_binding string_bindings[];
extern const struct command_binding string_compare_bindings[];
extern const struct command_binding string_increx_bindings[];
extern const struct command_binding string_number_bindings[];
extern const struct command_binding string_range_bindings[];

static const struct command_binding *const bindings[] = {
    bitfield_bindings,
    bitmap_bindings,
    hyperloglog_bindings,
    lcs_bindings,
    rate_limit_bindings,
    string_bindings,
    string_compare_bindings,
    string_increx_bindings,
    string_number_bindings,
    string_range_bindings,
    NULL,
};

const struct type_commands string_commands = {.bindings = bindings};
