/* Adds the terms that the words and patterns of a query stand for. Both functions may make the query fail. */
#ifndef TORC_SEARCH_QUERY_EXPAND_H
#define TORC_SEARCH_QUERY_EXPAND_H

#include "server/search/query/tree.h"

/* Adds stems and synonyms, which do not depend on the documents, and lists the patterns. */
void search_query_expand_words(struct search_query *query);
/* False: the budget is spent, and the next call continues. */
bool search_query_expand_patterns(struct search_query *query, struct budget *budget);

#endif
