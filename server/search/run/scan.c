/*      search each vector range ─► walk the documents ─┬─► push each match
 *                                                      │ KNN:
 *                                                      ├─► few pass the filter: offer them ─┬─► push each hit
 *                                                      └─► many: test the graph's labels ───┘
 *
 * Documents are walked by number, and a key keeps its number. Keys that were created after the plan are left
 * out, since one of them may have been pushed under its former number. */
#include "server/search/run/scan.h"
#include "common/acl/rights.h"
#include "server/search/query/matcher.h"
#include <math.h>
#include <stdlib.h>

#define WORK_PER_CHECK   256
#define REWIND_WORK      4  /* for each node: a slice does more than to find its position again */
#define PROBED_NODES_MAX 64 /* a larger filter is too slow to be tested out of order */
#define PROBED_HITS_MAX  16 /* unless k is so small */

struct __attribute__((packed)) known_score {
    uint32_t document;
    double score;
};

void search_scan_deinit(struct search_scan *scan) {
    buf_deinit(&scan->candidates);
    buf_deinit(&scan->scores);
    number_set_deinit(&scan->probed);
    number_set_deinit(&scan->passed);
    search_query_deinit(&scan->query);
}

size_t search_scan_memory(const struct search_scan *scan) {
    const struct search_query *query = &scan->query;
    size_t bytes = query->arena.bytes + scan->candidates.cap + scan->scores.cap;
    bytes += (scan->probed.word_count + scan->passed.word_count) * sizeof(uint64_t);
    bytes += query->shape_points * SEARCH_GEOS_POINT_BYTES;
    for (size_t i = 0; i < query->shapes.count; i++)
        bytes += search_comparer_memory(query->shapes.items[i]->set.shape.comparer);
    if (query->knn) bytes += vector_search_memory(query->knn->search);
    for (size_t i = 0; i < query->range_count; i++)
        bytes += vector_search_memory(query->ranges[i]->search);
    return bytes;
}

static bool may_go_on(struct search_scan *scan, struct budget *budget) {
    if (++scan->query.work < scan->next_check) return true;
    scan->next_check = scan->query.work + WORK_PER_CHECK;
    return budget_allows(budget) && !search_query_has_failed(&scan->query);
}

/* --- one document --- */

static inline bool is_allowed(const struct search_scan *scan, uint32_t document) {
    const struct search_documents *documents = scan->query.index->documents;
    if (scan->seen_version != scan->planned_version &&
        search_document(documents, document)->record->created > scan->planned_version)
        return false;
    return !scan->user || rights_query_key(scan->user, search_document_key(documents, document));
}

static bool probe(struct search_scan *scan, uint32_t document) {
    search_matcher_rewind(&scan->query);
    return search_matcher_test(&scan->query, document) == document;
}

static inline double score_of(struct search_scan *scan, uint32_t document) {
    if (!scan->query.request->needs_scores) return 0;
    if (scan->scorer.formula == SEARCH_HAMMING)
        scan->scorer.payload = search_source_payload(scan->source, document);
    return search_score(&scan->scorer, document);
}

static int compare_known(const void *document, const void *known) {
    uint32_t a = *(const uint32_t *)document, b = ((const struct known_score *)known)->document;
    return (a > b) - (a < b);
}

/* NULL unless the document has passed a large filter, and has not changed. */
static const struct known_score *find_score(const struct search_scan *scan, uint32_t document) {
    if (!scan->scores.len ||
        search_document(scan->query.index->documents, document)->record->changed > scan->planned_version)
        return NULL;
    return bsearch(&document, scan->scores.ptr, scan->scores.len / sizeof(struct known_score),
                   sizeof(struct known_score), compare_known);
}

static bool accepts_neighbour(void *arg, uint32_t document) {
    struct search_scan *scan = arg;
    const struct search_documents *documents = scan->query.index->documents;
    if (!search_document_is_visible(documents, document) || !is_allowed(scan, document)) return false;
    if (scan->query.root->kind == SEARCH_NODE_ALL) return true;
    if (scan->seen_version != scan->planned_version &&
        search_document(documents, document)->record->changed > scan->planned_version)
        return probe(scan, document);
    if (scan->has_offered) return true;
    if (!scan->query.index->schema->on_json) return probe(scan, document);
    if (number_set_add(&scan->probed, document) && probe(scan, document))
        number_set_add(&scan->passed, document);
    return number_set_has(&scan->passed, document);
}

/* The tree stands on the document, unless nothing more is read from it. */
static inline __attribute__((always_inline)) void push(struct search_scan *scan, uint32_t document,
                                                       double score, double knn_distance) {
    struct search_query *query = &scan->query;
    double distances[1 + SEARCH_QUERY_VECTORS_MAX];
    distances[0] = knn_distance;
    for (size_t i = 0, count = query->knn != NULL; i < query->range_count; i++) {
        const struct search_vector_clause *range = query->ranges[i];
        if (range->distance_name.ptr) distances[count++] = range->matched == document ? range->distance : NAN;
    }
    struct search_match match = {.document = search_source_handle(scan->source, document),
                                 .key_order = search_document(query->index->documents, document)->key_order,
                                 .distances = distances,
                                 .leg = scan->leg};
    match.score = scan->score = score;
    scan->matches++;
    if (!search_pipeline_push(scan->pipeline, &match)) scan->phase = SCAN_DONE;
}

bool search_scan_push_again(struct search_scan *scan, uint32_t document, uint64_t matched_version) {
    const struct search_documents *documents = scan->query.index->documents;
    if (scan->user && !rights_query_key(scan->user, search_document_key(documents, document)))
        return search_refuse(scan->query.error, "NOPERM the user may no longer read all rows of the cursor");
    const struct search_query *query = &scan->query;
    bool is_known = search_document(documents, document)->record->changed <= matched_version;
    for (size_t i = 0; i < query->range_count; i++) {
        query->ranges[i]->node->bitmap.bits = NULL;                /* only the steps fill it */
        if (query->ranges[i]->distance_name.ptr) is_known = false; /* the probe measures that distance */
    }
    double distance = NAN;
    if ((is_known || probe(scan, document)) &&
        (!query->knn || vector_search_distance(query->knn->search, document, &distance)))
        push(scan, document, scan->score, distance);
    return !search_query_has_failed(&scan->query) && !search_pipeline_error(scan->pipeline).len;
}

/* --- planning --- */

static void open_vector_search(struct search_scan *scan, struct search_vector_clause *clause) {
    vector_search_destroy(&clause->search);
    clause->search =
        vector_search_create(search_index_vectors(scan->query.index, clause->field->number), &clause->query);
    clause->matched = SEARCH_NO_DOCUMENT;
}

/* Up to so many matches of the filter are measured one by one. A search of the graph could not wait for the
 * helper thread that compares shapes. */
static size_t candidates_max(const struct search_query *query) {
    const struct search_vector_clause *knn = query->knn;
    if (knn->policy == SEARCH_POLICY_SCAN || query->node_count > PROBED_NODES_MAX || query->shapes.count)
        return SIZE_MAX;
    if (knn->policy == SEARCH_POLICY_GRAPH || query->root->kind == SEARCH_NODE_ALL) return 0;
    uint32_t count = query->index->documents->count;
    if (!knn->field->is_hnsw) return count / 2;
    return (size_t)sqrt(20 * fmax((double)knn->query.ef, (double)knn->query.k) * count);
}

void search_scan_restart(struct search_scan *scan) {
    struct search_query *query = &scan->query;
    scan->phase = SCAN_RANGES;
    scan->next_document = 0;
    scan->matches = 0;
    scan->has_offered = false;
    search_matcher_rewind(query);
    if (!query->knn) return;
    size_t spare = search_pipeline_spare_rows(scan->pipeline);
    query->knn->query.k += spare - scan->spare_neighbours;
    scan->spare_neighbours = spare;
    query->knn->query.accepts = accepts_neighbour;
    query->knn->query.arg = scan;
    open_vector_search(scan, query->knn);
    buf_clear(&scan->candidates);
    buf_clear(&scan->scores);
    scan->candidates_max = candidates_max(query);
}

void search_scan_plan(struct search_scan *scan) {
    scan->planned_version = scan->seen_version = scan->query.index->version;
    search_matcher_plan(&scan->query);
    for (size_t i = 0; i < scan->query.range_count; i++)
        open_vector_search(scan, scan->query.ranges[i]);
    search_scan_restart(scan);
}

/* --- the phases; each returns false when the budget is spent --- */

static bool fill_ranges(struct search_scan *scan, struct budget *budget) {
    for (; scan->ranges_done < scan->query.range_count; scan->ranges_done++) {
        struct search_vector_clause *range = scan->query.ranges[scan->ranges_done];
        uint64_t *bits = range->node->bitmap.bits;
        for (struct vector_hit hit; bits;) {
            enum vector_search_status status = vector_search_next(range->search, budget, &hit);
            if (status == VECTOR_SEARCH_END) break;
            if (status == VECTOR_SEARCH_AGAIN) return false;
            if (hit.label < range->node->bitmap.end) bits[hit.label / 64] |= (uint64_t)1 << hit.label % 64;
            if (!may_go_on(scan, budget)) return false;
        }
    }
    scan->phase = SCAN_DOCUMENTS;
    return true;
}

static void add_candidate(struct search_scan *scan, uint32_t document) {
    if (scan->candidates.len / sizeof(document) == scan->candidates_max)
        scan->phase = SCAN_NEIGHBOURS;
    else
        buf_append(&scan->candidates, &document, sizeof(document));
    const struct search_query *query = &scan->query;
    if (query->node_count > PROBED_NODES_MAX && query->knn->query.k > PROBED_HITS_MAX &&
        !query->range_count && !query->request->explain_score && !search_pipeline_reads_terms(scan->pipeline))
        buf_append(&scan->scores, &(struct known_score){document, score_of(scan, document)},
                   sizeof(struct known_score));
}

static bool walk_documents(struct search_scan *scan, struct budget *budget) {
    struct search_query *query = &scan->query;
    const struct search_documents *documents = query->index->documents;
    if (query->root->kind == SEARCH_NODE_ALL && !query->knn && !scan->user && !scan->next_document &&
        search_pipeline_only_counts(scan->pipeline)) {
        search_pipeline_count(scan->pipeline, scan->matches = documents->count);
        scan->phase = SCAN_DONE;
    }
    while (scan->phase == SCAN_DOCUMENTS) {
        if (!may_go_on(scan, budget)) return false;
        uint32_t document = scan->next_document;
        if (!search_document_is_visible(documents, document))
            document = search_documents_next(documents, document);
        if (document == SEARCH_NO_DOCUMENT) {
            scan->phase = scan->candidates.len ? SCAN_OFFERS : SCAN_DONE;
            break;
        }
        query->defers_shapes = scan->may_wait;
        scan->next_document = search_matcher_test(query, document);
        query->defers_shapes = false;
        if (query->awaited) {
            scan->next_document = document;
            search_matcher_rewind(query);
            return false;
        }
        if (scan->next_document != document) continue;
        scan->next_document++;
        if (!is_allowed(scan, document)) continue;
        if (query->knn)
            add_candidate(scan, document);
        else
            push(scan, document, score_of(scan, document), NAN);
    }
    return true;
}

static bool offer_candidates(struct search_scan *scan, struct budget *budget) {
    struct search_vector_clause *knn = scan->query.knn;
    scan->has_offered = true;
    while (scan->candidates.len) {
        uint32_t document;
        scan->candidates.len -= sizeof(document);
        memcpy(&document, scan->candidates.ptr + scan->candidates.len, sizeof(document));
        vector_search_offer(knn->search, document);
        scan->query.work += knn->field->space.dimensions / 64;
        if (!may_go_on(scan, budget)) return false;
    }
    scan->phase = SCAN_NEIGHBOURS;
    return true;
}

static bool push_neighbours(struct search_scan *scan, struct budget *budget) {
    while (scan->phase == SCAN_NEIGHBOURS) {
        struct vector_hit hit;
        enum vector_search_status status = vector_search_next(scan->query.knn->search, budget, &hit);
        if (status == VECTOR_SEARCH_END) scan->phase = SCAN_DONE;
        if (status == VECTOR_SEARCH_HIT) {
            const struct known_score *known = find_score(scan, hit.label);
            if (known || probe(scan, hit.label))
                push(scan, hit.label, known ? known->score : score_of(scan, hit.label), hit.distance);
        }
        if (status == VECTOR_SEARCH_AGAIN || !may_go_on(scan, budget)) return false;
    }
    return true;
}

bool search_scan_step(struct search_scan *scan, struct budget *budget) {
    static bool (*const phases[])(struct search_scan *,
                                  struct budget *) = {[SCAN_RANGES] = fill_ranges,
                                                      [SCAN_DOCUMENTS] = walk_documents,
                                                      [SCAN_OFFERS] = offer_candidates,
                                                      [SCAN_NEIGHBOURS] = push_neighbours};
    struct search_query *query = &scan->query;
    scan->next_check = query->work + WORK_PER_CHECK;
    if (scan->seen_version != query->index->version) {
        scan->seen_version = query->index->version;
        scan->next_check += (uint64_t)REWIND_WORK * query->node_count;
        search_matcher_rewind(query);
    }
    scan->source->scorer = &scan->scorer;
    while (scan->phase != SCAN_DONE)
        if (!phases[scan->phase](scan, budget)) return search_query_has_failed(query);
    return true;
}
