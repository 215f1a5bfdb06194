/* The table of nodes, whose unused slots form a list, and single links. */
#include "server/vector/graph.h"
#include "common/base/slab.h"

void graph_init(struct graph *graph, const struct graph_ops *ops, size_t payload_bytes, uint32_t m) {
    if (m != 0 && m < GRAPH_M_MIN) m = GRAPH_M_MIN;
    *graph = (struct graph){.ops = ops,
                            .payload_bytes = (uint32_t)(payload_bytes + 3) & ~3U,
                            .m = m < GRAPH_M_MAX ? m : GRAPH_M_MAX,
                            .entry = GRAPH_NONE,
                            .first_free = GRAPH_NONE};
    segvec_init(&graph->nodes, 3);
}

static size_t node_size(const struct graph *graph, const struct graph_node *node) {
    return sizeof(*node) + graph->payload_bytes + (node->level + 1U) * graph_layer_bytes(node->capacity);
}

static void free_node(struct graph *graph, uint32_t id) {
    size_t size = node_size(graph, graph_node(graph, id));
    slab_free(graph_node(graph, id), size);
    graph->node_bytes -= slab_good_size(size);
    graph->count--;
}

bool graph_deinit_step(struct graph *graph, size_t *budget) {
    for (; graph->nodes.count && *budget; --*budget) {
        uint32_t last = graph_id_limit(graph) - 1;
        if (graph_has(graph, last)) free_node(graph, last);
        segvec_pop(&graph->nodes);
    }
    return graph->nodes.count == 0;
}

void graph_copy(struct graph *copy, const struct graph *graph) {
    *copy = *graph;
    segvec_init(&copy->nodes, 3);
    for (uint32_t id = 0; id < graph_id_limit(graph); id++) {
        segvec_push(&copy->nodes);
        *graph_slot(copy, id) = *graph_slot(graph, id);
        if (!graph_has(graph, id)) continue;
        size_t size = node_size(graph, graph_node(graph, id));
        graph_slot(copy, id)->node = memcpy(slab_alloc(size), graph_node(graph, id), size);
    }
}

size_t graph_memory(const struct graph *graph) {
    return graph->node_bytes + segvec_bytes(&graph->nodes);
}

uint32_t graph_add(struct graph *graph, const void *payload) {
    uint32_t id = graph->first_free;
    if (id == GRAPH_NONE) {
        id = graph_id_limit(graph);
        must(id != GRAPH_NONE);
        segvec_push(&graph->nodes);
    } else {
        graph->first_free = graph_slot(graph, id)->unused.next;
    }
    struct graph_node header = {.capacity = (uint16_t)(2 * graph->m)};
    struct graph_node *node = slab_alloc(node_size(graph, &header));
    *node = header;
    memcpy(node->payload, payload, graph->payload_bytes);
    graph_slot(graph, id)->node = node;
    graph_links(graph, id, 0)->count = 0;
    graph->node_bytes += slab_good_size(node_size(graph, node));
    graph->count++;
    return id;
}

void graph_delete(struct graph *graph, uint32_t id) {
    const struct graph_node *node = graph_node(graph, id);
    graph->linked_count -= node->is_linked;
    graph->level_counts[node->level] -= node->is_linked;
    free_node(graph, id);
    *graph_slot(graph, id) = (union graph_slot){.unused = {1, graph->first_free}};
    graph->first_free = id;
}

void graph_compact(struct graph *graph, uint32_t id) {
    if (id == 0) segvec_compact(&graph->nodes);
    if (!graph_has(graph, id)) return;
    struct graph_node *node = graph_node(graph, id);
    graph_slot(graph, id)->node = slab_move(node, node_size(graph, node));
}

void graph_place(struct graph *graph, uint32_t id, unsigned level, uint32_t capacity) {
    struct graph_node *node = graph_node(graph, id);
    must(!node->is_linked && level <= GRAPH_LEVEL_MAX && capacity <= UINT16_MAX);
    size_t before = node_size(graph, node);
    node->level = (uint8_t)level;
    node->capacity = (uint16_t)(capacity > 2 * graph->m ? capacity : 2 * graph->m);
    node->is_linked = true;
    size_t after = node_size(graph, node);
    graph_slot(graph, id)->node = slab_resize(node, before, after);
    graph->node_bytes += slab_good_size(after) - slab_good_size(before);
    for (unsigned layer = 0; layer <= level; layer++)
        graph_links(graph, id, layer)->count = 0;
    graph->linked_count++;
    graph->level_counts[level]++;
    if (graph->entry == GRAPH_NONE || level > graph_node(graph, graph->entry)->level) graph->entry = id;
}

/* links->count if it is absent. */
static uint32_t position_of(const struct graph_links *links, uint32_t id) {
    uint32_t at = 0;
    while (at < links->count && links->ids[at] != id)
        at++;
    return at;
}

bool graph_is_connected(const struct graph *graph, uint32_t a, uint32_t b, unsigned layer) {
    const struct graph_links *links = graph_links(graph, a, layer);
    return position_of(links, b) < links->count;
}

static void add_link(struct graph *graph, uint32_t from, uint32_t to, unsigned layer, float distance) {
    must(layer <= graph_node(graph, from)->level && graph_free_links(graph, from, layer) > 0);
    if (graph->ops->before_change) graph->ops->before_change(graph, from);
    struct graph_links *links = graph_links(graph, from, layer);
    graph_link_distances(graph, from, layer)[links->count] = distance;
    links->ids[links->count++] = to;
}

static void remove_link(struct graph *graph, uint32_t from, uint32_t to, unsigned layer) {
    if (graph->ops->before_change) graph->ops->before_change(graph, from);
    struct graph_links *links = graph_links(graph, from, layer);
    float *distances = graph_link_distances(graph, from, layer);
    uint32_t at = position_of(links, to);
    must(at < links->count);
    links->ids[at] = links->ids[--links->count];
    distances[at] = distances[links->count];
}

void graph_connect(struct graph *graph, uint32_t a, uint32_t b, unsigned layer, float distance) {
    must_slow(a != b && !graph_is_connected(graph, a, b, layer));
    add_link(graph, a, b, layer, distance);
    add_link(graph, b, a, layer, distance);
}

void graph_disconnect(struct graph *graph, uint32_t a, uint32_t b, unsigned layer) {
    remove_link(graph, a, b, layer);
    remove_link(graph, b, a, layer);
}

bool graph_node_is_valid(const struct graph *graph, uint32_t id) {
    for (unsigned layer = 0; layer <= graph_node(graph, id)->level; layer++) {
        const struct graph_links *links = graph_links(graph, id, layer);
        for (uint32_t i = 0; i < links->count; i++) {
            uint32_t other = links->ids[i];
            if (other == id || !graph_has(graph, other) || graph_node(graph, other)->level < layer)
                return false;
            if (position_of(links, other) != i || !graph_is_connected(graph, other, id, layer)) return false;
        }
    }
    return true;
}
