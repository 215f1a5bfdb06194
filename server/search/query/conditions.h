/* Parses the conditions on fields other than TEXT. `name` is the field's token. No node is NULL. */
#ifndef TORC_SEARCH_QUERY_CONDITIONS_H
#define TORC_SEARCH_QUERY_CONDITIONS_H

#include "server/search/query/syntax.h"

/* These four begin behind their opening bracket. */
struct search_node *search_parse_tags(struct search_parser *p, const struct search_token *name);
struct search_node *search_parse_range(struct search_parser *p, const struct search_token *name);
struct search_node *search_parse_missing(struct search_parser *p);
void search_parse_knn(struct search_parser *p, bool has_filter);

struct search_node *search_parse_comparison(struct search_parser *p, const struct search_token *name);
struct search_node *search_parse_legacy_filter(struct search_parser *p,
                                               const struct search_legacy_filter *filter);
/* False: vector clauses have no such option. */
bool search_set_vector_option(struct search_parser *p, struct search_vector_clause *clause, struct slice name,
                              struct slice value);

#endif
