/* FT.CURSOR, and the expiry of idle cursors. The catalog holds the store. */
#ifndef TORC_SEARCH_RUN_CURSOR_COMMANDS_H
#define TORC_SEARCH_RUN_CURSOR_COMMANDS_H

#include "common/search/cursors.h"
#include "server/module/module.h"

struct search_catalog;
struct session;

extern const struct module search_cursors_module; /* its own struct is the catalog */

/* For search_pipeline_reply. Valid during this command. */
struct search_cursor_client search_cursor_client_of(struct search_catalog *catalog,
                                                    const struct session *session);

#endif
