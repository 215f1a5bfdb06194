/* A search runs in rounds, and mostly needs one:
 *
 *      walk the graph ─┐
 *                      ├─► beam ─► ranked by lower bounds ─► exact distances, nearest first ─► hits
 *      or scan ────────┘
 *
 * A candidate at the top of `ranked` gets its exact distance and goes back. When it comes to the top again,
 * no other can be nearer. So only the few vectors that may be hits are read from their documents.
 *
 * If the beam was too narrow, because of ties, deletions or several vectors per label, the next round has a
 * wider one. The last resort is a scan, so a result is never short. */
#include "server/vector/vector_search.h"
#include "common/base/mem.h"
#include "server/vector/graph_search.h"
#include "server/vector/vector_index_int.h"
#include <math.h>

#define SCAN_BATCH       32
#define SCANNED_ALWAYS   500 /* vectors: an exact answer costs little more */
#define VISITS_PER_WIDTH 16  /* nodes that a walk visits, roughly */
#define RANGE_WIDTH_MIN  32
#define SCAN_WIDTH_EXTRA 128 /* for candidates that only their exact distances rule out */
#define WIDENING         4

enum phase { PHASE_BEGIN, PHASE_WALK, PHASE_ZEROS, PHASE_SCAN, PHASE_BOUND, PHASE_RANK, PHASE_END };

struct vector_search {
    struct index_reader reader;
    struct vector_query query;
    struct stored_vector *stored; /* the query */
    enum phase phase;
    struct graph_search walk; /* a scan uses its beam and width */
    bool scans;               /* from this round on */
    uint32_t scan_cursor;
    bool is_partial; /* this round has left candidates out */
    double horizon;  /* of a partial scan: none of those is nearer; otherwise infinite */
    struct number_set offered, given;
    size_t given_count;
    double farthest_given;
    char vector[];
};

static struct vector_store *store_of(const struct vector_search *search) {
    return &search->reader.index->store;
}

/* False: the index is gone. */
static bool resume(struct vector_search *search) {
    if (search->reader.index) store_of(search)->given = search->vector;
    return search->reader.index != NULL;
}

static bool accepts_node(void *arg, uint32_t id) {
    const struct vector_search *search = arg;
    uint32_t label = stored_at(store_of(search), id)->label;
    if (label == LABEL_NONE || number_set_has(&search->given, label)) return false;
    if (search->offered.words && !number_set_has(&search->offered, label)) return false;
    return !search->query.accepts || search->query.accepts(search->query.arg, label);
}

struct vector_search *vector_search_create(struct vector_index *index, const struct vector_query *query) {
    size_t bytes = vector_bytes(&index->store.conf.space);
    struct vector_search *search = mem_alloc(sizeof(*search) + bytes);
    *search = (struct vector_search){.reader.index = index,
                                     .query = *query,
                                     .stored = stored_create(&index->store, query->vector),
                                     .horizon = INFINITY,
                                     .farthest_given = -INFINITY};
    search->query.vector = memcpy(search->vector, query->vector, bytes);
    size_t width = query->is_range ? RANGE_WIDTH_MIN : query->k;
    if (width == 0) search->phase = PHASE_END;
    /* Coarse estimates misplace the neighbours at the edge of the beam. */
    if (store_has_nibbles(&index->store) && width < UINT32_MAX) width *= 2;
    if (width < query->ef) width = query->ef;
    if (width < query->candidates_min) width = query->candidates_min;
    search->walk = (struct graph_search){.graph = &index->store.graph,
                                         .query = search->stored,
                                         .width = width < UINT32_MAX ? width : UINT32_MAX,
                                         .accepts = accepts_node,
                                         .arg = search};
    list_append(&index->readers, &search->reader.link);
    return search;
}

void vector_search_destroy(struct vector_search **search) {
    struct vector_search *dying = *search;
    if (dying == NULL) return;
    list_remove(&dying->reader.link);
    candidates_deinit(&dying->reader.ranked);
    graph_search_deinit(&dying->walk);
    number_set_deinit(&dying->offered);
    number_set_deinit(&dying->given);
    mem_free(dying->stored);
    mem_free(dying);
    *search = NULL;
}

size_t vector_search_memory(const struct vector_search *search) {
    if (search == NULL) return 0;
    const struct graph_search *walk = &search->walk;
    size_t candidates = search->reader.ranked.capacity + walk->beam.capacity + walk->frontier.capacity +
                        walk->duplicates.capacity;
    size_t words = search->offered.word_count + search->given.word_count + walk->visited.word_count;
    return candidates * sizeof(struct candidate) + words * sizeof(uint64_t);
}

/* No further hit is farther than this. */
static double distance_limit(const struct vector_search *search) {
    if (search->query.is_range) return search->query.radius;
    return search->given_count < search->query.k ? INFINITY : search->farthest_given;
}

static struct candidate bounded(const struct vector_search *search, uint32_t id, double estimate) {
    const struct vector_store *store = store_of(search);
    double bound = stored_lower_bound(store, search->stored, stored_at(store, id), estimate, search->scans);
    return (struct candidate){.distance = bound, .id = id};
}

void vector_search_offer(struct vector_search *search, uint32_t label) {
    if (!resume(search) || search->phase == PHASE_END || !number_set_add(&search->offered, label)) return;
    search->phase = PHASE_RANK;
    search->scans = true;
    const struct vector_store *store = store_of(search);
    for (uint32_t id = vector_index_first_node(search->reader.index, label); id != GRAPH_NONE;
         id = stored_at(store, id)->next) {
        float estimate;
        graph_measure(&store->graph, search->stored, &id, 1, &estimate);
        candidates_push(&search->reader.ranked, bounded(search, id, estimate));
    }
}

/* --- filling the beam --- */

static enum phase begin_round(struct vector_search *search) {
    struct graph_search *walk = &search->walk;
    const struct graph *graph = walk->graph;
    graph_search_deinit(walk);
    search->reader.ranked.count = 0;
    search->horizon = INFINITY;
    search->scan_cursor = 0;
    search->scans |= search->query.exact || graph->linked_count < graph->count ||
                     graph->count <= SCANNED_ALWAYS + walk->width * VISITS_PER_WIDTH;
    search->is_partial = !search->scans;
    if (search->scans) {
        walk->width = search->query.is_range ? UINT32_MAX : WIDENING * walk->width + SCAN_WIDTH_EXTRA;
        return PHASE_SCAN;
    }
    graph_search_begin(walk, graph_descend(graph, search->stored, 0), 0);
    return PHASE_WALK;
}

static enum phase widen(struct vector_search *search) {
    search->walk.width *= WIDENING;
    return PHASE_BEGIN;
}

static enum phase walk_some(struct vector_search *search) {
    struct graph_search *walk = &search->walk;
    bool is_cheap = walk->beam.count == walk->width || walk->visited_count < walk->graph->count / 4;
    if (is_cheap && graph_search_step(walk)) return PHASE_WALK;
    if (walk->beam.count < walk->width) { /* the filter passes few */
        search->scans = true;
        return PHASE_BEGIN;
    }
    return PHASE_ZEROS;
}

static enum phase end_walk(struct vector_search *search) {
    const struct graph_search *walk = &search->walk;
    if (!search->query.is_range) return PHASE_BOUND;

    /* Recall is low at the edge of a beam, so half of it must lie beyond the radius. */
    double reach = search->query.radius + fabs(search->query.radius) * search->query.epsilon;
    size_t inside = 0;
    for (size_t i = 0; i < walk->beam.count; i++)
        inside += walk->beam.items[i].distance <= reach;
    return inside > walk->width / 2 ? widen(search) : PHASE_BOUND;
}

/* A zero vector is about as near to each vector as to its few neighbours, so no walk is led to it. */
static enum phase add_zero(struct vector_search *search) {
    struct graph_search *walk = &search->walk;
    uint32_t id = number_set_next(&search->reader.index->zeros, search->scan_cursor);
    if (id == UINT32_MAX) return end_walk(search);
    search->scan_cursor = id + 1;
    float estimate;
    graph_measure(walk->graph, search->stored, &id, 1, &estimate);
    if (!beam_admits(&walk->beam, walk->width, estimate)) return end_walk(search);
    if (!number_set_has(&walk->visited, id) && accepts_node(search, id))
        beam_push(&walk->beam, walk->width, (struct candidate){.distance = estimate, .id = id});
    return PHASE_ZEROS;
}

static enum phase scan_some(struct vector_search *search) {
    struct graph_search *walk = &search->walk;
    uint32_t ids[SCAN_BATCH] = {0};
    size_t count = 0;
    for (int i = 0; i < SCAN_BATCH; i++) {
        ids[count] = search->scan_cursor++;
        count += graph_has(walk->graph, ids[count]);
    }
    float estimates[SCAN_BATCH];
    graph_measure(walk->graph, search->stored, ids, count, estimates);
    double limit = distance_limit(search);
    for (size_t i = 0; i < count; i++) {
        struct candidate found = bounded(search, ids[i], estimates[i]);
        if (found.distance <= limit && beam_admits(&walk->beam, walk->width, found.distance) &&
            accepts_node(search, found.id))
            beam_push(&walk->beam, walk->width, found);
    }
    if (search->scan_cursor < graph_id_limit(walk->graph)) return PHASE_SCAN;
    search->is_partial = walk->beam.count == walk->width;
    if (search->is_partial) search->horizon = walk->beam.items[0].distance;
    return PHASE_BOUND;
}

static enum phase bound_some(struct vector_search *search) {
    struct candidates *beam = &search->walk.beam;
    for (int i = 0; i < SCAN_BATCH && beam->count; i++) {
        struct candidate found = beam->items[--beam->count];
        if (!graph_has(search->walk.graph, found.id)) continue;
        candidates_push(&search->reader.ranked,
                        search->scans ? found : bounded(search, found.id, found.distance));
    }
    return beam->count ? PHASE_BOUND : PHASE_RANK;
}

/* --- hits --- */

/* Handles the nearest candidate. True: it is a hit. */
static bool rank_one(struct vector_search *search, struct vector_hit *hit) {
    struct candidates *ranked = &search->reader.ranked;
    double limit = distance_limit(search);
    if (ranked->count == 0 || !(ranked->items[0].distance <= limit) ||
        ranked->items[0].distance > search->horizon) {
        search->phase = search->is_partial && search->horizon <= limit ? widen(search) : PHASE_END;
        return false;
    }
    struct candidate top = candidates_pop(ranked);
    if (!graph_has(search->walk.graph, top.id) || !accepts_node(search, top.id)) return false;
    const struct stored_vector *stored = stored_at(store_of(search), top.id);
    double distance = top.distance;
    if ((!top.is_exact || search->reader.saw_change) &&
        !stored_exact_distance(store_of(search), search->stored, stored, &distance))
        return false;
    if (distance > top.distance) {
        candidates_push(ranked, (struct candidate){distance, top.id, true});
        return false;
    }
    number_set_reserve(&search->given, search->reader.index->first_nodes.count);
    number_set_add(&search->given, stored->label);
    search->given_count++;
    if (distance > search->farthest_given) search->farthest_given = distance;
    *hit = (struct vector_hit){stored->label, distance};
    /* A walk may have missed a nearer vector of the same label. */
    if (!search->scans && (stored->position > 0 || stored->next != GRAPH_NONE))
        vector_search_distance(search, hit->label, &hit->distance);
    return true;
}

enum vector_search_status vector_search_next(struct vector_search *search, struct budget *budget,
                                             struct vector_hit *hit) {
    if (!resume(search)) return VECTOR_SEARCH_END;
    do {
        switch (search->phase) {
        case PHASE_BEGIN: search->phase = begin_round(search); break;
        case PHASE_WALK: search->phase = walk_some(search); break;
        case PHASE_ZEROS: search->phase = add_zero(search); break;
        case PHASE_SCAN: search->phase = scan_some(search); break;
        case PHASE_BOUND: search->phase = bound_some(search); break;
        case PHASE_RANK:
            if (rank_one(search, hit)) return VECTOR_SEARCH_HIT;
            break;
        case PHASE_END: return VECTOR_SEARCH_END;
        }
    } while (!budget || budget_allows(budget));
    return VECTOR_SEARCH_AGAIN;
}

bool vector_search_distance(struct vector_search *search, uint32_t label, double *distance) {
    if (!resume(search)) return false;
    const struct vector_store *store = store_of(search);
    bool found = false;
    for (uint32_t id = vector_index_first_node(search->reader.index, label); id != GRAPH_NONE;
         id = stored_at(store, id)->next) {
        double exact;
        if (!stored_exact_distance(store, search->stored, stored_at(store, id), &exact)) continue;
        if (!found || exact < *distance) *distance = exact;
        found = true;
    }
    return found;
}
