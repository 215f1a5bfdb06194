/* The commands that define and describe indexes, and those for single documents. Their owner is the catalog.
 */
#ifndef TORC_SEARCH_COMMANDS_COMMANDS_H
#define TORC_SEARCH_COMMANDS_COMMANDS_H

#include "server/exec/hook.h"

struct search_catalog;

extern const struct command_binding search_definition_bindings[], search_description_bindings[],
    search_document_bindings[];

/* The wording of Redis 8.10. Older commands keep the texts that libraries match. */
#define SEARCH_INDEX_NOT_FOUND "SEARCH_INDEX_NOT_FOUND Index not found: %.*s"

/* Whether memory can hold the documents that this FT.CREATE would bring back from disk. */
bool search_creation_fits(const struct call *call);

/* The index whose documents this command would delete, or NULL. */
struct search_definition *search_index_to_purge(const struct search_catalog *c, const struct call *call);
/* Holds a command that deletes an index's documents, and deletes some each time that the command comes again.
 */
struct exec_hook search_purge_hook(struct search_catalog *catalog);

#endif
