/* Finds the documents that match a tree. */
#ifndef TORC_SEARCH_QUERY_MATCHER_H
#define TORC_SEARCH_QUERY_MATCHER_H

#include "server/search/query/position.h"

/* Once, after the expansion: finds the terms, and chooses how each node is evaluated. A vector range that
 * then has a bitmap expects the caller to set the bits of its hits. */
void search_matcher_plan(struct search_query *query);

/* Needed before a lower document than the last one, and after any change of the index. */
static inline void search_matcher_rewind(struct search_query *query) {
    query->root->state = 0;
}

uint64_t search_node_advance(struct search_query *query, struct search_node *node, uint32_t document);

/* Returns this visible document if it matches. Otherwise a later one before which none does, or
 * SEARCH_NO_DOCUMENT. */
static inline uint32_t search_matcher_test(struct search_query *query, uint32_t document) {
    query->work_before_document = query->work;
    if (query->root->state < search_state_at(document)) search_node_advance(query, query->root, document);
    return search_state_document(query->root->state);
}

#endif
