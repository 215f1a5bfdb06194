/* Commands that change indexes, aliases, synonyms or dictionaries. */
#ifndef TORC_PROXY_SEARCH_CHANGE_H
#define TORC_PROXY_SEARCH_CHANGE_H

#include "proxy/commands/search/job.h"

void search_change_start(struct search_job *job);

#endif
