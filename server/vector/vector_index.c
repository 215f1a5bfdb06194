/* Labels, and when a vector is linked. A FLAT index is a graph whose nodes are never linked.
 *
 * A document is often written again with the same vector. So the nodes of the label that was removed last
 * stay in the graph without a label until the next change, which may take them back. */
#include "common/base/mem.h"
#include "server/ds/budget.h"
#include "server/vector/graph_link.h"
#include "server/vector/saved_graph.h"
#include "server/vector/vector_index_int.h"
#include <math.h>

#define LINKED_AT_ONCE 16  /* vectors of one change; steps link or unlink the others */
#define STEP_NODES     256 /* that are freed or passed over */

struct vector_index *vector_index_create(const struct vector_index_conf *conf) {
    struct vector_index *index = mem_zalloc(sizeof(*index));
    vector_store_init(&index->store, conf);
    segvec_init(&index->first_nodes, 2);
    list_init(&index->readers);
    index->removed = index->abandoned = GRAPH_NONE;
    return index;
}

static bool free_some(struct vector_index *index) {
    size_t nodes = STEP_NODES;
    return saved_graph_destroy_step(&index->saved) && graph_deinit_step(&index->store.graph, &nodes) &&
           segvec_deinit_step(&index->first_nodes, MEM_HUGE_PAGE);
}

bool vector_index_destroy(struct vector_index **index, struct budget *budget) {
    if (*index == NULL) return true;
    LIST_FOR(link, next, &(*index)->readers) {
        LIST_OWNER(link, struct index_reader, link)->index = NULL;
        list_remove(link);
    }
    while (!free_some(*index))
        if (budget && !budget_allows(budget)) return false;
    mem_free((*index)->store.buffers);
    number_set_deinit(&(*index)->zeros);
    mem_free(*index);
    *index = NULL;
    return true;
}

static void set_first_node(struct vector_index *index, uint32_t label, uint32_t id) {
    while (index->first_nodes.count <= label)
        segvec_push(&index->first_nodes);
    *(uint32_t *)segvec_at(&index->first_nodes, label) = id + 1;
}

/* --- changes; a chain is a list of nodes by their `next` --- */

static uint32_t pop_node(struct vector_index *index, uint32_t *chain) {
    uint32_t id = *chain;
    *chain = stored_at(&index->store, id)->next;
    return id;
}

static void push_node(struct vector_index *index, uint32_t *chain, uint32_t id) {
    stored_at(&index->store, id)->next = *chain;
    *chain = id;
}

/* Unlinking is slow, so only the first nodes go at once. */
static void free_removed(struct vector_index *index) {
    for (size_t i = 0; index->removed != GRAPH_NONE; i++) {
        uint32_t id = pop_node(index, &index->removed);
        if (i < LINKED_AT_ONCE || !graph_node(&index->store.graph, id)->is_linked)
            graph_remove(&index->store.graph, id);
        else
            push_node(index, &index->abandoned, id);
    }
}

/* Moves up to `count` nodes from one chain to another, without their label. */
static void take_nodes(struct vector_index *index, uint32_t *from, uint32_t *to, uint32_t count) {
    for (; count && *from != GRAPH_NONE; count--) {
        uint32_t id = pop_node(index, from);
        stored_at(&index->store, id)->label = LABEL_NONE;
        number_set_remove(&index->zeros, id);
        push_node(index, to, id);
        index->count--;
    }
}

void vector_index_remove(struct vector_index *index, uint32_t label) {
    uint32_t first = vector_index_first_node(index, label), taken = GRAPH_NONE;
    if (first == GRAPH_NONE) return;
    take_nodes(index, &first, &taken, UINT32_MAX);
    set_first_node(index, label, GRAPH_NONE);
    free_removed(index);
    index->removed = taken;
}

static void link_node(struct vector_index *index, uint32_t id) {
    struct vector_store *store = &index->store;
    graph_link(&store->graph, id, stored_at(store, id)->fingerprint, store->conf.ef_construction);
}

/* Returns a node with this vector: an equal one from the buckets, or else a new one. */
static uint32_t obtain_node(struct vector_index *index, const void *vector, uint32_t *buckets, size_t count) {
    struct graph *graph = &index->store.graph;
    struct stored_vector *stored = stored_create(&index->store, vector);
    uint32_t id = graph_add(graph, stored), *chain = &buckets[stored->fingerprint % count];
    bool is_zero = stored->square == 0 && vector_square(&index->store.conf.space, vector) == 0;
    mem_free(stored);
    while (*chain != GRAPH_NONE && !graph_are_duplicates(graph, id, *chain))
        chain = &stored_at(&index->store, *chain)->next;
    if (*chain != GRAPH_NONE) {
        graph_remove(graph, id);
        id = pop_node(index, chain);
    }
    if (is_zero) number_set_add(&index->zeros, id);
    return id;
}

/* Fills `ids`. Meanwhile the removed nodes are in a hash table, since vectors may have changed their
 * positions. */
static void obtain_nodes(struct vector_index *index, const char *vectors, uint32_t *ids, size_t count) {
    uint32_t *buckets = mem_alloc(count * sizeof(*buckets));
    for (size_t i = 0; i < count; i++)
        buckets[i] = GRAPH_NONE;
    while (index->removed != GRAPH_NONE) {
        uint32_t id = pop_node(index, &index->removed);
        push_node(index, &buckets[stored_at(&index->store, id)->fingerprint % count], id);
    }
    for (size_t i = 0; i < count; i++)
        ids[i] = obtain_node(index, vectors + i * vector_bytes(&index->store.conf.space), buckets, count);
    for (size_t i = 0; i < count; i++)
        while (buckets[i] != GRAPH_NONE)
            push_node(index, &index->removed, pop_node(index, &buckets[i]));
    mem_free(buckets);
}

/* Of all vectors of a label, since a filter may judge its document differently now. */
static void tell_readers(struct vector_index *index, uint32_t first) {
    LIST_EACH(struct index_reader, reader, &index->readers, link) {
        reader->saw_change = true;
        for (uint32_t id = first; id != GRAPH_NONE; id = stored_at(&index->store, id)->next)
            candidates_push(&reader->ranked, (struct candidate){.distance = -INFINITY, .id = id});
    }
}

void vector_index_splice(struct vector_index *index, uint32_t label, uint32_t start, uint32_t removed,
                         const void *vectors, size_t count) {
    must(label < LABEL_GIVEN);
    struct vector_store *store = &index->store;
    uint32_t first = vector_index_first_node(index, label), *chain = &first;
    for (uint32_t i = 0; i < start; i++) {
        must(*chain != GRAPH_NONE);
        chain = &stored_at(store, *chain)->next;
    }
    take_nodes(index, chain, &index->removed, removed);
    uint32_t *ids = mem_alloc((count + 1) * sizeof(*ids));
    if (count) obtain_nodes(index, vectors, ids, count);
    for (size_t i = count; i-- > 0;)
        push_node(index, chain, ids[i]);
    for (uint32_t id = *chain; id != GRAPH_NONE; id = stored_at(store, id)->next)
        stored_at(store, id)->position = start++;
    set_first_node(index, label, first);
    index->count += count;

    /* Changes of links read vectors by their positions, so they come last. */
    free_removed(index);
    size_t links_left = store->conf.is_hnsw && !index->is_deferring && !index->saved ? LINKED_AT_ONCE : 0;
    for (size_t i = 0; i < count; i++) {
        if (links_left && stored_at(store, ids[i])->label == LABEL_GIVEN) {
            store->given = (const char *)vectors + i * vector_bytes(&store->conf.space);
            link_node(index, ids[i]);
            links_left--;
        }
        stored_at(store, ids[i])->label = label;
    }
    mem_free(ids);
    tell_readers(index, first);
}

void vector_index_set(struct vector_index *index, uint32_t label, const void *vectors, size_t count) {
    vector_index_splice(index, label, 0, UINT32_MAX, vectors, count);
}

bool vector_index_has(const struct vector_index *index, uint32_t label) {
    return vector_index_first_node(index, label) != GRAPH_NONE;
}

size_t vector_index_count(const struct vector_index *index) {
    return index->count;
}

size_t vector_index_memory(const struct vector_index *index) {
    return sizeof(*index) + graph_memory(&index->store.graph) + segvec_bytes(&index->first_nodes) +
           index->zeros.word_count * sizeof(uint64_t) +
           (index->store.buffers ? mem_usable(index->store.buffers) : 0);
}

unsigned vector_index_component_bits(const struct vector_index *index) {
    return index->store.component_bits;
}

bool vector_index_compact(struct vector_index *index, uint32_t *cursor, size_t *budget) {
    struct graph *graph = &index->store.graph;
    if (*cursor == 0) segvec_compact(&index->first_nodes);
    for (; *cursor < graph_id_limit(graph) && *budget; ++*cursor) {
        graph_compact(graph, *cursor);
        budget_spend(budget, 1 + graph->payload_bytes / BUDGET_COPY_BYTES);
    }
    return *cursor >= graph_id_limit(graph);
}

/* --- linking in the background --- */

void vector_index_defer(struct vector_index *index) {
    index->is_deferring = index->store.conf.is_hnsw;
}

size_t vector_index_unlinked_count(const struct vector_index *index) {
    return index->store.conf.is_hnsw ? index->store.graph.count - index->store.graph.linked_count : 0;
}

size_t vector_index_restored_count(const struct vector_index *index) {
    return index->restored_count;
}

bool vector_index_is_restoring(const struct vector_index *index) {
    return index->saved != NULL;
}

bool vector_index_has_work(const struct vector_index *index) {
    return index->is_deferring || index->saved || index->abandoned != GRAPH_NONE ||
           vector_index_unlinked_count(index);
}

static void link_next(struct vector_index *index) {
    const struct graph *graph = &index->store.graph;
    for (int i = 0; i < STEP_NODES; i++) {
        uint32_t id = index->link_cursor;
        index->link_cursor = (id + 1) % graph_id_limit(graph);
        if (!graph_has(graph, id) || graph_node(graph, id)->is_linked) continue;
        link_node(index, id);
        return;
    }
}

void vector_index_step(struct vector_index *index, struct budget *budget) {
    index->is_deferring = false;
    while (vector_index_has_work(index)) {
        if (index->abandoned != GRAPH_NONE)
            graph_remove(&index->store.graph, pop_node(index, &index->abandoned));
        else if (!index->saved)
            link_next(index);
        else if (saved_graph_restore_step(index->saved, &index->store))
            index->restored_count = index->store.graph.linked_count;
        else
            saved_graph_destroy_step(&index->saved);
        if (budget && !budget_allows(budget)) return;
    }
}

bool vector_index_save(const struct vector_index *index, uint32_t *cursor, struct buf *out) {
    return index->store.conf.is_hnsw && saved_graph_write(&index->store, cursor, out);
}

bool vector_index_restore(struct vector_index *index, struct saved_graph *saved) {
    if (!index->is_deferring || index->saved || index->store.graph.linked_count) return false;
    index->saved = saved;
    return true;
}
