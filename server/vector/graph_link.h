/* Linking a node into a graph, and taking it out. The result depends on payloads, on the order of links and
 * on the entry, but not on ids or chance. So equal graphs stay equal under equal changes. */
#ifndef TORC_VECTOR_GRAPH_LINK_H
#define TORC_VECTOR_GRAPH_LINK_H

#include "server/vector/graph.h"

/* Links a stored node, which may move. `hash` decides its level. `effort` is the width of the search for its
 * neighbours. */
void graph_link(struct graph *graph, uint32_t id, uint64_t hash, size_t effort);
/* Links the node's neighbours to each other, and deletes it. It need not be linked. */
void graph_remove(struct graph *graph, uint32_t id);

#endif
