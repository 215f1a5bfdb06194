/* The commands of the sorted set type, file by file. */
#include "server/commands/support/helpers.h"

extern const struct command_binding geo_bindings[];
extern const struct command_binding geo_search_bindings[];
extern const struct command_binding zset_bindings[];
extern const struct command_binding zset_algebra_bindings[];
extern const struct command_binding zset_pop_bindings[];
extern const struct command_binding zset_range_bindings[];
extern const struct command_binding zset_visit_bindings[];
extern const struct command_helpers zset_algebra_helpers[];

static const struct command_binding *const bindings[] = {
    geo_bindings,      geo_search_bindings, zset_bindings,       zset_algebra_bindings,
    zset_pop_bindings, zset_range_bindings, zset_visit_bindings, NULL,
};

const struct type_commands zset_commands = {.bindings = bindings, .helpers = zset_algebra_helpers};
