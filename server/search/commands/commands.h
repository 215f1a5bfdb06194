/* The commands that define and describe indexes. Their owner is the catalog. */
#ifndef TORC_SEARCH_COMMANDS_COMMANDS_H
#define TORC_SEARCH_COMMANDS_COMMANDS_H

#include "server/exec/hook.h"

struct search_catalog;

extern const struct command_binding search_definition_bindings[], search_description_bindings[];

/* Holds a command that deletes an index's documents, and deletes some each time that the command comes again.
 */
struct exec_hook search_purge_hook(struct search_catalog *catalog);

#endif
