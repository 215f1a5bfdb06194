/* The inside of a vector index, for its searches and its tests. */
#ifndef TORC_VECTOR_VECTOR_INDEX_INT_H
#define TORC_VECTOR_VECTOR_INDEX_INT_H

#include "common/base/list.h"
#include "server/vector/candidates.h"
#include "server/vector/stored.h"
#include "server/vector/vector_index.h"

/* What the index knows of an open search. */
struct index_reader {
    struct link link;
    struct vector_index *index; /* NULL once that is destroyed */
    struct candidates ranked;   /* the index adds each new vector, with a distance of minus infinity */
    bool saw_change;
};

struct vector_index {
    struct vector_store store;
    struct segvec first_nodes; /* by label: the id of its first node plus 1, or 0 */
    size_t count;              /* of nodes that have a label */
    uint32_t removed;          /* the first node of the label that was removed last, or GRAPH_NONE */
    uint32_t abandoned;        /* the first node that waits for a step to remove it, or GRAPH_NONE */
    struct number_set zeros;   /* the nodes of zero vectors that have a label */
    struct link readers;
    bool is_deferring;
    uint32_t link_cursor;      /* where to look for a node that is not linked */
    struct saved_graph *saved; /* owned, while it is being restored */
    size_t restored_count;
};

/* GRAPH_NONE if the label has no vector. */
static inline uint32_t vector_index_first_node(const struct vector_index *index, uint32_t label) {
    if (label >= index->first_nodes.count) return GRAPH_NONE;
    return *(const uint32_t *)segvec_at(&index->first_nodes, label) - 1;
}

#endif
