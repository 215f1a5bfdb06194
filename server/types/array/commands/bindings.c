/* The commands of the array type, gathered from the files of this folder. */
#include "server/commands/support/helpers.h"

extern const struct command_binding array_aggregate_bindings[];
extern const struct command_binding array_grep_bindings[];
extern const struct command_binding array_read_bindings[];
extern const struct command_binding array_write_bindings[];

const struct type_commands array_commands = {
    .bindings = (const struct command_binding *const[]){array_aggregate_bindings, array_grep_bindings,
                                                        array_read_bindings, array_write_bindings, NULL},
    .data_errors = (const char *const[]){"ERR insert index overflow", NULL}};
