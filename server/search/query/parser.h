/* Parses the query language. */
#ifndef TORC_SEARCH_QUERY_PARSER_H
#define TORC_SEARCH_QUERY_PARSER_H

#include "server/search/query/tree.h"

/* Builds the tree from the request's query and options, with stems and synonyms. False: see the query's
 * error. */
bool search_query_parse(struct search_query *query);

#endif
