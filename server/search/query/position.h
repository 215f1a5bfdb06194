/* Where the nodes of a tree stand among the documents, and which of them match there. */
#ifndef TORC_SEARCH_QUERY_POSITION_H
#define TORC_SEARCH_QUERY_POSITION_H

#include "server/search/query/tree.h"

/* A node's state is twice the first document that may still match, plus one if it is known to match. So the
 * state of a union is the least of its children's. Zero means that the node has not begun. */
static inline uint64_t search_state_before(uint32_t document) {
    return (uint64_t)document << 1;
}
static inline uint64_t search_state_at(uint32_t document) {
    return search_state_before(document) | 1;
}
static inline uint32_t search_state_document(uint64_t state) {
    return (uint32_t)(state >> 1);
}

/* An element of a group's `order`. That of a union is a heap by state, and that of an intersection is sorted
 * by estimate. */
#define SEARCH_CHILD_BITS 24
static_assert(SEARCH_QUERY_NODES_MAX < 1 << SEARCH_CHILD_BITS, "the number of a child fits");
static inline uint32_t search_order_number(uint64_t element) {
    return element & ((1 << SEARCH_CHILD_BITS) - 1);
}
static inline struct search_node *search_order_child(const struct search_node *group, size_t at) {
    return group->children[search_order_number(group->group.order[at])];
}

/* The following are for a node that matches its current document. */

/* The children that match too, in an order that is the same on all shards. */
struct search_nodes search_matching_children(struct search_node *node);
/* Puts the matching terms before `rest`, linked by `term.next`. */
struct search_node *search_matching_terms(struct search_node *node, struct search_node *rest);

/* Whether the words of an intersection are as near as its slop, and in order if it requires that. */
bool search_words_are_near(struct search_query *query, struct search_node *node);
/* How far the words of the children are apart, at least 1. TFIDF and BM25 divide by it. */
uint32_t search_words_spread(struct search_query *query, struct search_node *node);

#endif
