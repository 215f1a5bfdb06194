/* A set that is hardly larger than the beam is scanned. Ids differ between a primary and its replicas, so all
 * ties are collected, and their names decide. */
#include "server/types/vectorset/similar.h"
#include "server/vector/graph_search.h"
#include <stdlib.h>

#define SCAN_BATCH        32
#define SCANNED_PER_WIDTH 10

struct collector {
    struct vectorset_query *query;
    struct candidates nearest; /* a beam */
    struct candidates all;     /* that were in the beam, or tied with its end */
};

static bool passes_filter(void *arg, uint32_t id) {
    const struct vectorset_query *query = arg;
    return !query->filter || vectorset_filter_matches(query->filter, vectorset_attributes(query->set, id));
}

static bool is_near(const struct collector *c, double distance) {
    return distance <=
           (c->nearest.count < c->query->count ? c->query->distance_max : c->nearest.items[0].distance);
}

static void collect(struct collector *c, struct candidate found) {
    if (beam_admits(&c->nearest, c->query->count, found.distance))
        beam_push(&c->nearest, c->query->count, found);
    candidates_push(&c->all, found);
}

static void scan(struct collector *c) {
    const struct graph *graph = &c->query->set->graph;
    for (uint32_t id = 0; id < graph_id_limit(graph);) {
        uint32_t ids[SCAN_BATCH] = {0};
        float distances[SCAN_BATCH];
        size_t count = 0;
        for (; id < graph_id_limit(graph) && count < SCAN_BATCH; id++)
            if (graph_has(graph, id)) ids[count++] = id;
        graph_measure(graph, c->query->vector, ids, count, distances);
        for (size_t i = 0; i < count; i++)
            if (is_near(c, distances[i]) && passes_filter(c->query, ids[i]))
                collect(c, (struct candidate){.distance = distances[i], .id = ids[i]});
    }
}

/* False: the part of the graph that it reaches is too small, and nothing was collected. */
static bool walk(struct collector *c, size_t width) {
    struct vectorset_query *query = c->query;
    struct graph_search search = {.graph = &query->set->graph,
                                  .query = query->vector,
                                  .width = width,
                                  .accepts = query->filter ? passes_filter : NULL,
                                  .arg = query};
    graph_search_begin(&search, graph_descend(search.graph, search.query, 0), 0);
    size_t steps = query->filter ? query->filter_effort : SIZE_MAX;
    while (steps > 0 && graph_search_step(&search))
        steps--;
    bool is_enough = steps == 0 || search.visited_count >= width;
    for (size_t i = search.beam.count; is_enough && i-- > 0;)
        if (is_near(c, search.beam.items[i].distance)) collect(c, search.beam.items[i]);
    graph_search_deinit(&search);
    return is_enough;
}

static int compare_found(const void *first, const void *second, void *query) {
    const struct candidate *a = first, *b = second;
    const struct vectorset *set = ((const struct vectorset_query *)query)->set;
    if (a->distance != b->distance) return a->distance < b->distance ? -1 : 1;
    return slice_cmp(vectorset_name(set, a->id), vectorset_name(set, b->id));
}

struct candidates vectorset_similar(struct vectorset_query *query) {
    struct collector c = {.query = query};
    size_t width = query->effort > query->count ? query->effort : query->count;
    if (query->is_exact || query->set->graph.count / SCANNED_PER_WIDTH <= width || !walk(&c, width)) scan(&c);
    size_t kept = 0;
    for (size_t i = 0; i < c.all.count; i++)
        if (is_near(&c, c.all.items[i].distance)) c.all.items[kept++] = c.all.items[i];
    if (kept) qsort_r(c.all.items, kept, sizeof(struct candidate), compare_found, query);
    c.all.count = c.nearest.count;
    candidates_deinit(&c.nearest);
    return c.all;
}
