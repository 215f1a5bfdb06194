/* The beam search of one layer of a graph. In layer 0, the graph may change between two steps; the beam may
 * then hold ids that are unused or name other nodes. */
#ifndef TORC_VECTOR_GRAPH_SEARCH_H
#define TORC_VECTOR_GRAPH_SEARCH_H

#include "server/vector/candidates.h"
#include "server/vector/graph.h"

struct graph_search {
    /* The caller sets these, and zeroes the rest. */
    const struct graph *graph;
    const void *query; /* a payload; borrowed */
    size_t width;      /* of the beam; at least 1 */
    /* Optional. The search passes through the other nodes too. */
    bool (*accepts)(void *arg, uint32_t id);
    void *arg;
    bool skips_duplicates; /* one node of each vector is enough */

    struct candidates beam; /* the result */
    size_t visited_count;
    unsigned layer;
    struct candidates frontier, duplicates;
    bool has_converged; /* duplicates are no longer put aside */
    struct number_set visited;
};

/* Goes greedily from the entry through the layers above `layer`, and returns the node that it comes to. */
uint32_t graph_descend(const struct graph *graph, const void *query, unsigned layer);

void graph_search_begin(struct graph_search *search, uint32_t start, unsigned layer);
/* Visits the neighbours of one node. False: the search is complete. */
bool graph_search_step(struct graph_search *search);
/* It may then begin again. */
void graph_search_deinit(struct graph_search *search);

/* The distances from a payload to these nodes, which are prefetched. */
void graph_measure(const struct graph *graph, const void *query, const uint32_t *ids, size_t count,
                   float *distances);

#endif
