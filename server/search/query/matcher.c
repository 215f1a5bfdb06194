/* Every node answers one question: does this document match, and if not, which is the next that might? No
 * node loops over documents, so the caller can stop after any answer, and needs only a document number to go
 * on.
 *
 * A node that begins resets its children, and a term that begins finds its postings again if the index has
 * changed. So a rewind touches only what is used afterwards. */
#include "server/search/query/matcher.h"
#include "common/base/mem.h"
#include "server/search/index/shape_column.h"
#include "server/search/query/range_list.h"
#include "server/search/query/rewrite.h"
#include <stdlib.h>
#include <sys/param.h>

#define PREFETCH_AHEAD 4
#define EXACT_CIRCLES  16 /* further ones get a rough estimate */

/* Costs, in about nanoseconds. */
#define FILL_COST_MAX    1000000 /* for all bitmaps of a query; further sets test each document */
#define TEST_COST        16
#define SEEK_COST        40
#define POSTING_COST     2
#define POINT_COST       50
#define COUNT_COST_MAX   4000000 /* for the values in all ranges; further ones have no estimate */
#define COUNTED_PER_COST 128
#define TESTED_VECTORS   1000 /* with so few candidates, a vector range does not search its index */

static void find_term(const struct search_query *query, struct search_node *node) {
    if (node->term.version == query->index->version) return;
    node->term.found = search_terms_find(query->index, node->dictionary, node->text);
    node->term.version = query->index->version;
}

/* --- planning --- */

struct planner {
    struct search_query *query;
    int64_t fill_cost_left, count_cost_left;
    uint32_t circles;
};

static int compare_elements(const void *a, const void *b) {
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static void settle_slop(const struct search_request *request, struct search_node *node) {
    if (!node->sets_order) node->in_order = request->in_order || node->is_phrase;
    if (node->slop == SEARCH_ANY_SLOP)
        node->slop = node->is_phrase ? 0 : (int32_t)MIN(request->slop, INT32_MAX);
    if (node->slop < 0 && node->in_order) node->slop = INT32_MAX;
}

static size_t find_shapes(const struct search_index *index, const struct search_node *node, uint64_t *bits) {
    return search_shapes_near(search_index_shape_order(index, node->field->number),
                              node->set.shape.is_spherical, node->set.shape.shape->box, bits);
}

static void estimate(struct planner *p, struct search_node *node);

static uint64_t estimate_group(struct planner *p, struct search_node *node) {
    if (node->child_count >= SEARCH_REWRITTEN_MIN) search_node_rewrite(p->query, node);
    node->group.order_count = node->child_count;
    uint64_t *order = node->group.order =
        search_arena_alloc(&p->query->arena, node->child_count * sizeof(*order));
    node->group.scratch = search_arena_alloc(
        &p->query->arena, (node->child_count + node->group.merged_count) * sizeof(struct search_node *));
    uint64_t sum = 0;
    for (uint32_t i = 0; i < node->child_count; i++) {
        estimate(p, node->children[i]);
        sum += node->children[i]->estimate;
        order[i] = (uint64_t)node->children[i]->estimate << SEARCH_CHILD_BITS | i;
    }
    if (node->kind == SEARCH_NODE_OR) search_range_list_attach(p->query, node);
    if (node->kind != SEARCH_NODE_AND) return sum;
    settle_slop(p->query->request, node);
    qsort(order, node->child_count, sizeof(*order), compare_elements);
    return order[0] >> SEARCH_CHILD_BITS;
}

static void estimate(struct planner *p, struct search_node *node) {
    const struct search_index *index = p->query->index;
    uint64_t count = UINT32_MAX;
    switch (node->kind) {
    case SEARCH_NODE_NONE: count = 0; break;
    case SEARCH_NODE_ALL: break;
    case SEARCH_NODE_TERM:
        if (!node->term.found) node->term.version = index->version - 1;
        find_term(p->query, node);
        count = node->term.found ? node->term.found->visible_count : 0;
        break;
    case SEARCH_NODE_AND:
    case SEARCH_NODE_OR:
    case SEARCH_NODE_PATTERN: count = estimate_group(p, node); break;
    case SEARCH_NODE_NOT:
    case SEARCH_NODE_OPTIONAL: estimate_group(p, node); break;
    case SEARCH_NODE_RANGE:
    case SEARCH_NODE_CIRCLE:
        if (p->count_cost_left < 0) break;
        count = node->kind == SEARCH_NODE_CIRCLE && p->circles++ < EXACT_CIRCLES
                    ? search_circle_count(index, node->field->number, &node->set.circle)
                    : search_range_estimate(index, node);
        p->count_cost_left -= (int64_t)count / COUNTED_PER_COST;
        break;
    case SEARCH_NODE_SHAPE:
        if (node->set.shape.relation != SEARCH_DISJOINT) count = find_shapes(index, node, NULL);
        break;
    case SEARCH_NODE_KEYS: count = p->query->request->in_keys.count; break;
    case SEARCH_NODE_VECTOR_RANGE: count = TESTED_VECTORS; break;
    }
    node->estimate = (uint32_t)MIN(count, UINT32_MAX);
}

static uint64_t *create_bitmap(struct search_query *query, struct search_node *node) {
    node->bitmap.version = query->index->version;
    node->bitmap.end = query->index->documents->end;
    return node->bitmap.bits =
               search_arena_zalloc(&query->arena, ((size_t)node->bitmap.end / 64 + 1) * sizeof(uint64_t));
}

static void fill_keys(struct search_query *query, uint64_t *bits) {
    struct search_words keys = query->request->in_keys;
    for (size_t i = 0; i < keys.count; i++) {
        uint32_t document = search_index_find(query->index, keys.words[i]);
        if (document != SEARCH_NO_DOCUMENT) bits[document / 64] |= (uint64_t)1 << document % 64;
    }
}

static bool pays_to_fill(struct planner *p, uint64_t values, int64_t value_cost, uint32_t candidates) {
    int64_t cost = (int64_t)values * value_cost + p->query->index->documents->end / 64;
    if (cost > p->fill_cost_left || cost > candidates * (value_cost + TEST_COST)) return false;
    p->fill_cost_left -= cost;
    return true;
}

static bool is_union_of_terms(const struct search_node *node) {
    if (node->kind != SEARCH_NODE_OR)
        return node->kind == SEARCH_NODE_TERM || node->kind == SEARCH_NODE_PATTERN;
    for (uint32_t i = 0; i < node->child_count; i++)
        if (!is_union_of_terms(node->children[i])) return false;
    return true;
}

static void fill_term(void *bits, struct search_node *node) {
    if (node->kind != SEARCH_NODE_TERM || !node->term.found) return;
    search_reader_open(&node->term.reader, &node->term.found->postings, 0);
    search_reader_fill(&node->term.reader, 0, SEARCH_NO_DOCUMENT, bits);
}

/* Two lists of similar length are intersected faster as bitmaps than by seeking in turns. */
static void fill_candidates(struct planner *p, struct search_node *node, uint32_t candidates) {
    struct search_node *first = search_order_child(node, 0), *second = search_order_child(node, 1);
    uint32_t words = p->query->index->documents->end / 64 + 1;
    int64_t cost = ((int64_t)first->estimate + second->estimate + words) * POSTING_COST;
    if (cost > p->fill_cost_left || cost > (int64_t)MIN(candidates, first->estimate) * SEEK_COST) return;
    if (!is_union_of_terms(first) || !is_union_of_terms(second)) return;
    p->fill_cost_left -= cost;
    uint64_t *bits = create_bitmap(p->query, node), *others = mem_zalloc(words * sizeof(*others));
    search_node_each_scored(first, fill_term, bits);
    search_node_each_scored(second, fill_term, others);
    for (uint32_t i = 0; i < words; i++)
        bits[i] &= others[i];
    mem_free(others);
}

/* The node will be asked about `candidates` documents, unless it can skip some. It `is_required` if the query
 * cannot match without it. */
static void fill_bitmaps(struct planner *p, struct search_node *node, uint32_t candidates, bool is_required) {
    struct search_query *query = p->query;
    if (node->kind == SEARCH_NODE_RANGE && pays_to_fill(p, node->estimate, 1, candidates))
        search_range_fill(query->index, node->field->number, node->set.range, create_bitmap(query, node));
    if (node->kind == SEARCH_NODE_CIRCLE && pays_to_fill(p, node->estimate, POINT_COST, candidates))
        search_circle_fill(query->index, node->field->number, &node->set.circle, create_bitmap(query, node));
    if (node->kind == SEARCH_NODE_SHAPE && node->set.shape.relation != SEARCH_DISJOINT &&
        pays_to_fill(p, node->estimate, 1, candidates))
        find_shapes(query->index, node, create_bitmap(query, node));
    if (node->kind == SEARCH_NODE_AND && node->child_count > 1) fill_candidates(p, node, candidates);
    if (node->kind == SEARCH_NODE_KEYS) fill_keys(query, create_bitmap(query, node));
    if (node->kind == SEARCH_NODE_VECTOR_RANGE && (candidates >= TESTED_VECTORS || node == query->root))
        create_bitmap(query, node);
    if (!node->child_count) return;
    struct search_range_list *list = node->group.list;
    if (list && pays_to_fill(p, list->value_count, 1, candidates)) {
        search_range_list_fill(list, query->index, create_bitmap(query, node));
        list->is_required = is_required && !node->group.order_count;
    }
    for (uint32_t i = 0; i < node->group.order_count; i++) {
        fill_bitmaps(p, search_order_child(node, i), candidates,
                     is_required && node->kind == SEARCH_NODE_AND);
        if (node->kind == SEARCH_NODE_AND) candidates = MIN(candidates, node->estimate);
    }
}

void search_matcher_plan(struct search_query *query) {
    struct planner p = {query, FILL_COST_MAX, COUNT_COST_MAX, 0};
    estimate(&p, query->root);
    fill_bitmaps(&p, query->root, query->index->documents->count, true);
}

/* --- leaves --- */

static uint64_t verdict(uint32_t document, bool matches) {
    return matches ? search_state_at(document) : search_state_before(document + 1);
}

static inline uint64_t advance_term(struct search_query *query, struct search_node *node, uint32_t document) {
    struct search_reader *reader = &node->term.reader;
    if (!node->state) {
        find_term(query, node);
        search_reader_open(reader, node->term.found && node->fields ? &node->term.found->postings : NULL,
                           document);
    } else if (search_reader_next(reader) < document) {
        search_reader_seek(reader, document);
    } else if (reader->at + PREFETCH_AHEAD < reader->count && !reader->is_wide &&
               reader->document != SEARCH_NO_DOCUMENT) {
        /* A list that skips nothing leads the walk, so its next documents will probably be scored. */
        __builtin_prefetch(search_document(query->index->documents,
                                           reader->base + reader->offsets[reader->at + PREFETCH_AHEAD]));
    }
    if (node->fields == SEARCH_ALL_FIELDS || reader->document == SEARCH_NO_DOCUMENT)
        return search_state_at(reader->document);
    struct search_posting posting;
    search_reader_posting(reader, &posting);
    return verdict(reader->document, (posting.fields & node->fields) != 0);
}

static bool has_current_bitmap(const struct search_query *query, const struct search_node *node) {
    return node->bitmap.bits && node->bitmap.version == query->index->version;
}

static uint32_t next_bit(struct search_query *query, const struct search_node *node, uint32_t from) {
    if (from >= node->bitmap.end) return SEARCH_NO_DOCUMENT;
    uint32_t at = from / 64;
    uint64_t word = node->bitmap.bits[at] & UINT64_MAX << from % 64;
    while (!word && at < node->bitmap.end / 64)
        word = node->bitmap.bits[++at];
    query->work += (at - from / 64) / 16;
    return word ? at * 64 + (uint32_t)__builtin_ctzll(word) : SEARCH_NO_DOCUMENT;
}

static uint64_t advance_numbers(struct search_query *query, const struct search_node *node,
                                uint32_t document) {
    const struct search_index *index = query->index;
    if (has_current_bitmap(query, node)) return search_state_at(next_bit(query, node, document));
    return verdict(document,
                   node->kind == SEARCH_NODE_RANGE
                       ? search_range_has(index, node->field->number, node->set.range, document)
                       : search_circle_has(index, node->field->number, &node->set.circle, document));
}

static uint64_t advance_long_range(struct search_query *query, const struct search_node *node,
                                   uint32_t document) {
    uint32_t candidate = has_current_bitmap(query, node) ? next_bit(query, node, document) : document;
    if (candidate != document) return search_state_before(candidate);
    return verdict(document,
                   search_bounds_have(query->index, node->field->number, node->set.long_bounds, document));
}

/* For a costly test: an old bitmap still holds for the documents that have not changed. */
static uint32_t next_candidate(struct search_query *query, const struct search_node *node,
                               uint32_t document) {
    if (has_current_bitmap(query, node)) return next_bit(query, node, document);
    bool is_known =
        node->bitmap.bits &&
        search_document(query->index->documents, document)->record->changed <= node->bitmap.version;
    return document + (is_known && !(node->bitmap.bits[document / 64] >> document % 64 & 1));
}

static bool matches_shape(struct search_query *query, struct search_shape_clause *clause,
                          const struct search_shape *shape) {
    enum search_shape_verdict result = search_shape_compare_quickly(clause, shape, &query->work);
    if (result == SEARCH_SHAPE_SLOW) result = search_comparer_verdict(clause->comparer, shape);
    if (result == SEARCH_SHAPE_SLOW && !query->defers_shapes) result = search_shape_compare(clause, shape);
    if (result == SEARCH_SHAPE_SLOW && !query->awaited) query->awaited = search_comparer_ask(clause, shape);
    if (result == SEARCH_SHAPE_FAILED)
        search_refuse(query->error, "Error querying geoshape index: GEOS cannot compare two shapes");
    return result == SEARCH_SHAPE_YES;
}

static uint64_t advance_shape(struct search_query *query, struct search_node *node, uint32_t document) {
    uint32_t candidate = next_candidate(query, node, document);
    if (candidate != document) return search_state_before(candidate);
    const struct search_shape *shape =
        search_shape_of(query->index->documents, node->field->number, document);
    return verdict(document, shape && matches_shape(query, &node->set.shape, shape));
}

static uint64_t advance_vector_range(struct search_query *query, const struct search_node *node,
                                     uint32_t document) {
    uint32_t candidate = next_candidate(query, node, document);
    if (candidate != document) return search_state_before(candidate);
    struct search_vector_clause *clause = node->set.vector;
    query->work += clause->field->space.dimensions / 16;
    bool matches = vector_search_distance(clause->search, document, &clause->distance) &&
                   clause->distance <= clause->query.radius;
    clause->matched = matches ? document : SEARCH_NO_DOCUMENT;
    return verdict(document, matches);
}

/* --- groups --- */

static inline uint64_t advance(struct search_query *query, struct search_node *node, uint32_t document) {
    if (node->state >= search_state_at(document)) return node->state;
    if (node->kind != SEARCH_NODE_TERM) return search_node_advance(query, node, document);
    node->advances++;
    query->work++;
    return node->state = advance_term(query, node, document);
}

static uint64_t advance_intersection(struct search_query *query, struct search_node *node,
                                     uint32_t document) {
    uint32_t candidate = has_current_bitmap(query, node) ? next_bit(query, node, document) : document;
    if (candidate != document) return search_state_before(candidate);
    for (uint32_t i = 0; i < node->child_count; i++) {
        uint64_t state = advance(query, search_order_child(node, i), document);
        if (state != search_state_at(document)) return search_state_before(search_state_document(state));
    }
    return verdict(document, node->slop < 0 || search_words_are_near(query, node));
}

static void replace_least(uint64_t *heap, size_t count, uint64_t element) {
    size_t at = 0;
    for (size_t child = 1; child < count; at = child, child = 2 * at + 1) {
        if (child + 1 < count) child += heap[child + 1] < heap[child];
        if (element < heap[child]) break;
        heap[at] = heap[child];
    }
    heap[at] = element;
}

static uint64_t advance_union(struct search_query *query, struct search_node *node, uint32_t document) {
    uint64_t *heap = node->group.order;
    if (!node->group.order_count) return search_state_before(SEARCH_NO_DOCUMENT);
    for (uint32_t i = 0; !node->state && i < node->group.order_count; i++)
        heap[i] = node->group.list ? node->group.list->others[i] : i;
    while (heap[0] >> SEARCH_CHILD_BITS < search_state_at(document)) {
        uint32_t number = search_order_number(heap[0]);
        replace_least(heap, node->group.order_count,
                      advance(query, node->children[number], document) << SEARCH_CHILD_BITS | number);
    }
    return heap[0] >> SEARCH_CHILD_BITS;
}

struct list_test {
    struct search_query *query;
    struct search_nodes *matches;
    uint32_t document;
};

/* A listed child has no bitmap, so it never stands on a later match than it was asked about. */
static void test_listed(void *arg, struct search_node *child) {
    struct list_test *test = arg;
    uint64_t wanted = search_state_at(test->document);
    test->query->work++;
    if (child->state < wanted && search_node_advance(test->query, child, test->document) == wanted)
        test->matches->items[test->matches->count++] = child;
}

/* The bitmap of a required list outlasts writes: a document that it lacks has not matched throughout. */
static uint64_t advance_list(struct search_query *query, struct search_node *node, uint32_t document) {
    struct search_range_list *list = node->group.list;
    struct list_test test = {query, &node->group.listed_matches, document};
    test.matches->count = 0;
    if (node->state && list->state > search_state_at(document)) return list->state;
    uint32_t candidate =
        list->is_required || has_current_bitmap(query, node) ? next_bit(query, node, document) : document;
    if (candidate != document) return list->state = search_state_before(candidate);
    query->work += list->field_count;
    search_range_list_select(list, query->index, document, test_listed, &test);
    return list->state = verdict(document, test.matches->count != 0);
}

uint64_t search_node_advance(struct search_query *query, struct search_node *node, uint32_t document) {
    node->advances++;
    query->work++;
    for (uint32_t i = 0; !node->state && i < node->child_count; i++)
        node->children[i]->state = 0;
    uint64_t state = search_state_at(document);
    switch (node->kind) {
    case SEARCH_NODE_NONE: state = search_state_before(SEARCH_NO_DOCUMENT); break;
    case SEARCH_NODE_ALL: break;
    case SEARCH_NODE_TERM: state = advance_term(query, node, document); break;
    case SEARCH_NODE_AND: state = advance_intersection(query, node, document); break;
    case SEARCH_NODE_OR:
    case SEARCH_NODE_PATTERN:
        state = advance_union(query, node, document);
        if (node->group.list) {
            uint64_t listed = advance_list(query, node, document);
            state = MIN(state, listed);
        }
        break;
    case SEARCH_NODE_NOT:
        state = verdict(document, advance(query, node->children[0], document) != state);
        break;
    case SEARCH_NODE_OPTIONAL: advance_union(query, node, document); break;
    case SEARCH_NODE_RANGE:
        state = node->set.long_bounds ? advance_long_range(query, node, document)
                                      : advance_numbers(query, node, document);
        break;
    case SEARCH_NODE_CIRCLE: state = advance_numbers(query, node, document); break;
    case SEARCH_NODE_SHAPE: state = advance_shape(query, node, document); break;
    case SEARCH_NODE_KEYS: state = search_state_at(next_bit(query, node, document)); break;
    case SEARCH_NODE_VECTOR_RANGE: state = advance_vector_range(query, node, document); break;
    }
    return node->state = state;
}
