/* See tree.h. All nodes live in the query's arena. */
#include "server/search/query/tree.h"

void search_query_deinit(struct search_query *query) {
    if (query->knn) vector_search_destroy(&query->knn->search);
    for (size_t i = 0; i < query->range_count; i++)
        vector_search_destroy(&query->ranges[i]->search);
    for (size_t i = 0; i < query->shapes.count; i++) {
        search_comparer_destroy(&query->shapes.items[i]->set.shape.comparer);
        search_shape_clause_deinit(&query->shapes.items[i]->set.shape);
    }
    search_expansion_deinit(&query->expansion);
    search_arena_deinit(&query->arena);
}

struct search_node *search_node_create(struct search_query *query, enum search_node_kind kind,
                                       search_field_mask fields) {
    if (query->node_count == SEARCH_QUERY_NODES_MAX)
        search_refuse(query->error, "The query exceeds the limit of %d terms and operators",
                      SEARCH_QUERY_NODES_MAX);
    struct search_node *node = search_arena_zalloc(&query->arena, sizeof(*node));
    node->kind = kind;
    node->weight = 1;
    node->fields = fields;
    node->dictionary = SEARCH_WORDS;
    node->id = query->node_count++;
    node->slop = SEARCH_ANY_SLOP;
    return node;
}

void search_node_add(struct search_query *query, struct search_node *parent, struct search_node *child) {
    *SEARCH_APPEND(&query->arena, parent->children, parent->child_count) = child;
}

void search_node_each_scored(struct search_node *node, search_node_visit *visit, void *arg) {
    if (node->kind == SEARCH_NODE_NOT) return;
    if (!node->child_count || node->kind == SEARCH_NODE_PATTERN) visit(arg, node);
    for (uint32_t i = 0; i < node->child_count; i++)
        search_node_each_scored(node->children[i], visit, arg);
}
