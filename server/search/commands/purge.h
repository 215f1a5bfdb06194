/* Deleting the documents of an index. Each deletion is journaled as a DEL. */
#ifndef TORC_SEARCH_COMMANDS_PURGE_H
#define TORC_SEARCH_COMMANDS_PURGE_H

#include "server/search/catalog/catalog.h"

enum search_purge_state {
    SEARCH_PURGE_READY,   /* search_purge_all may follow */
    SEARCH_PURGE_MORE,    /* call again */
    SEARCH_PURGE_BLOCKED, /* call again later: a document is locked, or its slot is changing owners */
};
/* Between commands. Deletes some documents, unless so few are left that they can go at once. */
enum search_purge_state search_purge_step(struct search_definition *definition);
/* The caller ends the unit. False: it is blocked, and has deleted nothing. */
bool search_purge_all(struct search_definition *definition);

/* Journals the removal of the index alone. */
void search_journal_drop(const struct search_definition *definition);
/* Removes the TEMPORARY indexes whose time is up. Call it about once a second. */
void search_expire_indexes(struct search_catalog *catalog);
/* Deletes some of their documents. */
void search_purge_expired(struct search_catalog *catalog);

#endif
