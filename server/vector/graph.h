/* The storage of an HNSW graph: numbered nodes, each with its owner's payload and its links in each layer.
 * graph_link.h chooses the links, and graph_search.h follows them.
 *
 *      node:  │ header │ payload │ layer 0: count, ids, distances │ layer 1 … │
 *
 * Links are mutual. So a node knows all that point to it and can be deleted in place, and Redis accepts the
 * graph as a vector set. A node is one allocation in a slab, and only the table of nodes points to it. */
#ifndef TORC_VECTOR_GRAPH_H
#define TORC_VECTOR_GRAPH_H

#include "server/ds/segvec.h"
#include <string.h>

#define GRAPH_NONE       UINT32_MAX
#define GRAPH_LEVEL_MAX  16
#define GRAPH_M_MIN      2
#define GRAPH_M_MAX      512
#define GRAPH_EFFORT_MAX 4096 /* of linking, which does not run in slices */

struct graph;

struct graph_ops {
    /* Of two payloads. Symmetric, and never NaN. */
    float (*distance)(const struct graph *graph, const void *a, const void *b);
    /* Optional: the node's links are about to change. */
    void (*before_change)(struct graph *graph, uint32_t id);
    /* Nodes whose payloads are equal from this offset on are duplicates. */
    size_t vector_offset;
    /* Optional: an order of nodes that copies of the graph share, although their ids differ. */
    bool (*precedes)(const struct graph *graph, uint32_t a, uint32_t b);
};

struct graph_node {
    uint16_t capacity; /* for links, in each layer */
    uint8_t level;
    bool is_linked; /* it is part of the graph, and not only stored */
    alignas(8) char payload[];
};

struct graph {
    const struct graph_ops *ops;
    struct segvec nodes; /* of union graph_slot */
    size_t node_bytes;   /* of all nodes */
    uint32_t payload_bytes;
    uint32_t
        m; /* a new node chooses m neighbours, and has room for twice as many; 0: nodes are never linked */
    uint32_t count, linked_count;
    uint32_t level_counts[GRAPH_LEVEL_MAX + 1]; /* of linked nodes */
    uint32_t entry;      /* where searches begin, of the highest level; GRAPH_NONE if no node is linked */
    uint32_t first_free; /* or GRAPH_NONE */
};

union graph_slot {
    struct graph_node *node;
    struct {
        uint32_t mark; /* odd, unlike the low half of a pointer */
        uint32_t next;
    } unused;
};

struct graph_links {
    uint32_t count;
    uint32_t ids[]; /* `capacity` of them, and then as many distances */
};

/* An `m` other than 0 is brought into its limits. `payload_bytes` is rounded up to a multiple of 4. */
void graph_init(struct graph *graph, const struct graph_ops *ops, size_t payload_bytes, uint32_t m);
/* Frees up to `budget` nodes (decreased), from the highest id down. True: nothing is left. */
bool graph_deinit_step(struct graph *graph, size_t *budget);
/* `copy` is not initialized yet. */
void graph_copy(struct graph *copy, const struct graph *graph);
size_t graph_memory(const struct graph *graph);

/* All ids are below this. */
static inline uint32_t graph_id_limit(const struct graph *graph) {
    return (uint32_t)graph->nodes.count;
}
static inline union graph_slot *graph_slot(const struct graph *graph, uint32_t id) {
    return segvec_at_shift(&graph->nodes, id, 3);
}
static inline bool graph_has(const struct graph *graph, uint32_t id) {
    return id < graph_id_limit(graph) && !(graph_slot(graph, id)->unused.mark & 1);
}
static inline struct graph_node *graph_node(const struct graph *graph, uint32_t id) {
    return graph_slot(graph, id)->node;
}
static inline void *graph_payload(const struct graph *graph, uint32_t id) {
    return graph_node(graph, id)->payload;
}
static inline size_t graph_layer_bytes(size_t capacity) {
    return sizeof(struct graph_links) + capacity * (sizeof(uint32_t) + sizeof(float));
}
static inline struct graph_links *graph_links(const struct graph *graph, uint32_t id, unsigned layer) {
    struct graph_node *node = graph_node(graph, id);
    return (void *)(node->payload + graph->payload_bytes + layer * graph_layer_bytes(node->capacity));
}
static inline float *graph_link_distances(const struct graph *graph, uint32_t id, unsigned layer) {
    return (void *)(graph_links(graph, id, layer)->ids + graph_node(graph, id)->capacity);
}
/* How many more links the node can take. */
static inline uint32_t graph_free_links(const struct graph *graph, uint32_t id, unsigned layer) {
    return graph_node(graph, id)->capacity - graph_links(graph, id, layer)->count;
}
static inline float graph_distance(const struct graph *graph, uint32_t a, uint32_t b) {
    return graph->ops->distance(graph, graph_payload(graph, a), graph_payload(graph, b));
}
static inline bool graph_are_duplicates(const struct graph *graph, uint32_t a, uint32_t b) {
    size_t offset = graph->ops->vector_offset;
    return memcmp(graph_node(graph, a)->payload + offset, graph_node(graph, b)->payload + offset,
                  graph->payload_bytes - offset) == 0;
}

/* Stores a copy of the payload in a node of level 0 that is not linked, and returns its id. */
uint32_t graph_add(struct graph *graph, const void *payload);
/* The caller sees to the links that lead to the node, and to the entry. */
void graph_delete(struct graph *graph, uint32_t id);
/* Moves the node, if there is one, out of a slab that is being evacuated. */
void graph_compact(struct graph *graph, uint32_t id);

/* Makes a stored node part of the graph, as yet without links, and the entry if it is above that. The node
 * may move. Its capacity is at least 2 * m. */
void graph_place(struct graph *graph, uint32_t id, unsigned level, uint32_t capacity);
bool graph_is_connected(const struct graph *graph, uint32_t a, uint32_t b, unsigned layer);
/* Both must have a free link, and not be connected yet. */
void graph_connect(struct graph *graph, uint32_t a, uint32_t b, unsigned layer, float distance);
void graph_disconnect(struct graph *graph, uint32_t a, uint32_t b, unsigned layer);
/* Whether each link of the node leads to another node of that layer, once, and is mutual. */
bool graph_node_is_valid(const struct graph *graph, uint32_t id);

#endif
