/* A search waits for memory most of the time. So the new neighbours of a node are collected first, and
 * measured together while the next ones are on their way.
 *
 * Many copies of one vector would fill the beam and stop the search there. The duplicates of a node are
 * therefore put aside until the search has converged without them. */
#include "server/vector/graph_search.h"
#include "common/base/prefetch.h"

#define BATCH          64
#define LINE_BYTES     64
#define AHEAD_NODES    3
#define PREFETCH_BYTES 1024 /* of a node; the processor continues by itself */

static void prefetch_payload(const struct graph *graph, uint32_t id) {
    const char *payload = graph_payload(graph, id);
    size_t bytes = graph->payload_bytes < PREFETCH_BYTES ? graph->payload_bytes : PREFETCH_BYTES;
    for (size_t at = LINE_BYTES; at < bytes; at += LINE_BYTES)
        prefetch(payload + at);
    prefetch(payload + bytes - 1);
}

void graph_measure(const struct graph *graph, const void *query, const uint32_t *ids, size_t count,
                   float *distances) {
    for (size_t i = 0; i < count; i++)
        prefetch(graph_payload(graph, ids[i]));
    for (size_t i = 0; i < count && i < AHEAD_NODES; i++)
        prefetch_payload(graph, ids[i]);
    for (size_t i = 0; i < count; i++) {
        if (i + AHEAD_NODES < count) prefetch_payload(graph, ids[i + AHEAD_NODES]);
        distances[i] = graph->ops->distance(graph, query, graph_payload(graph, ids[i]));
    }
}

static struct candidate measure_one(const struct graph *graph, const void *query, uint32_t id) {
    return (struct candidate){.distance = graph->ops->distance(graph, query, graph_payload(graph, id)),
                              .id = id};
}

static struct candidate nearest_around(const struct graph *graph, const void *query, struct candidate best,
                                       unsigned layer) {
    const struct graph_links *links = graph_links(graph, best.id, layer);
    for (size_t at = 0; at < links->count; at += BATCH) {
        float distances[BATCH];
        size_t count = links->count - at < BATCH ? links->count - at : BATCH;
        graph_measure(graph, query, links->ids + at, count, distances);
        for (size_t i = 0; i < count; i++)
            if (distances[i] < best.distance)
                best = (struct candidate){.distance = distances[i], .id = links->ids[at + i]};
    }
    return best;
}

uint32_t graph_descend(const struct graph *graph, const void *query, unsigned layer) {
    struct candidate best = measure_one(graph, query, graph->entry);
    for (unsigned above = graph_node(graph, best.id)->level; above > layer;) {
        struct candidate next = nearest_around(graph, query, best, above);
        if (next.id == best.id) above--;
        best = next;
    }
    return best.id;
}

static void admit(struct graph_search *search, struct candidate found) {
    const char *links = (const char *)graph_links(search->graph, found.id, search->layer);
    prefetch(links + LINE_BYTES);
    prefetch(links + (size_t)2 * LINE_BYTES);
    candidates_push(&search->frontier, found);
    if (!search->accepts || search->accepts(search->arg, found.id))
        beam_push(&search->beam, search->width, found);
}

void graph_search_begin(struct graph_search *search, uint32_t start, unsigned layer) {
    search->layer = layer;
    search->visited_count = 1;
    search->has_converged = false;
    number_set_reserve(&search->visited, graph_id_limit(search->graph));
    number_set_add(&search->visited, start);
    admit(search, measure_one(search->graph, search->query, start));
}

static void visit(struct graph_search *search, struct candidate from, const uint32_t *ids, size_t count) {
    float distances[BATCH];
    graph_measure(search->graph, search->query, ids, count, distances);
    search->visited_count += count;
    for (size_t i = 0; i < count; i++) {
        struct candidate found = {.distance = distances[i], .id = ids[i]};
        if (!beam_admits(&search->beam, search->width, found.distance)) continue;
        if (found.distance == from.distance && !search->has_converged &&
            graph_are_duplicates(search->graph, from.id, found.id))
            candidates_push(&search->duplicates, found);
        else
            admit(search, found);
    }
}

static bool admit_duplicate(struct graph_search *search) {
    if (search->skips_duplicates || search->duplicates.count == 0) return false;
    search->has_converged = true;
    struct candidate found = candidates_pop(&search->duplicates);
    if (!beam_admits(&search->beam, search->width, found.distance)) return false;
    if (graph_has(search->graph, found.id)) admit(search, found);
    return true;
}

bool graph_search_step(struct graph_search *search) {
    if (search->frontier.count == 0) return admit_duplicate(search);
    struct candidate from = candidates_pop(&search->frontier);
    if (search->beam.count == search->width && from.distance > search->beam.items[0].distance)
        return admit_duplicate(search);
    if (!graph_has(search->graph, from.id)) return true;

    const struct graph_links *links = graph_links(search->graph, from.id, search->layer);
    for (size_t at = 0; at < links->count;) {
        uint32_t ids[BATCH];
        size_t count = 0;
        for (; at < links->count && count < BATCH; at++) {
            ids[count] = links->ids[at];
            count += number_set_add(&search->visited, links->ids[at]);
        }
        visit(search, from, ids, count);
    }
    return true;
}

void graph_search_deinit(struct graph_search *search) {
    candidates_deinit(&search->beam);
    candidates_deinit(&search->frontier);
    candidates_deinit(&search->duplicates);
    number_set_deinit(&search->visited);
}
