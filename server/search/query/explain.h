/* Shows a tree to the client. */
#ifndef TORC_SEARCH_QUERY_EXPLAIN_H
#define TORC_SEARCH_QUERY_EXPLAIN_H

#include "common/resp/resp_writer.h"
#include "server/search/query/tree.h"

/* The text of FT.EXPLAIN, for a query that was only parsed. False: it is too long; see the query's error. */
bool search_query_explain(const struct search_query *query, struct buf *out);
/* FT.PROFILE's map of a node that has run. `is_limited` leaves out the terms of patterns. */
void search_node_profile(const struct search_node *node, bool is_limited, struct resp_writer *out);

#endif
