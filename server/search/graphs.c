/* See graphs.h. A graph is only a hint, so it is written as it is by then, without pre-images. The
 * registry also leads compaction to the indexes. */
#include "server/search/graphs.h"
#include "common/base/log.h"
#include "server/search/catalog/catalog.h"
#include "server/search/index/index.h"
#include "server/vector/saved_graph.h"
#include "server/vector/vector_index.h"

#define RESTORE_STEPS 16 /* in place of one part */

struct part_header {
    uint32_t db, field, is_first, name_len;
};

struct loaded_graph {
    struct loaded_graph *next;
    struct saved_graph *saved;
    bool is_damaged;
    struct part_header header; /* of its later parts */
    char name[];
};

/* --- loading --- */

static bool continues(const struct loaded_graph *graph, const struct part_header *header, const char *name) {
    return graph && memcmp(&graph->header, header, sizeof(*header)) == 0 &&
           memcmp(graph->name, name, header->name_len) == 0;
}

static bool add_part(struct search_graphs *graphs, struct slice text) {
    struct part_header header;
    if (text.len < sizeof(header)) return false;
    memcpy(&header, text.ptr, sizeof(header));
    size_t start = sizeof(header) + header.name_len;
    if (start > text.len) return false;
    const char *name = text.ptr + sizeof(header);
    if (!continues(graphs->loaded, &header, name)) {
        struct loaded_graph *graph = mem_alloc(sizeof(*graph) + header.name_len);
        header.is_first = false;
        *graph = (struct loaded_graph){.next = graphs->loaded,
                                       .saved = saved_graph_create(&graphs->catalog->ks->secret),
                                       .header = header};
        memcpy(graph->name, name, header.name_len);
        graphs->loaded = graph;
    }
    if (graphs->loaded->is_damaged) return true; /* that was logged */
    graphs->loaded->is_damaged =
        !saved_graph_add_part(graphs->loaded->saved, (struct slice){text.ptr + start, text.len - start});
    return !graphs->loaded->is_damaged;
}

static void load(void *owner, struct slice text) {
    struct search_graphs *graphs = owner;
    search_catalog_ask_for_turns(graphs->catalog);
    if (!add_part(graphs, text))
        log_warning(graphs->log,
                    "The saved graph of a vector field is damaged. It will be built again from the keys.");
}

static bool is_data_complete(const struct search_graphs *graphs) {
    return !*graphs->catalog->loading && graphs->catalog->ks->shadow == NULL;
}

static bool give_to_index(const struct search_catalog *catalog, const struct loaded_graph *graph) {
    const struct search_definition *d = search_catalog_find(
        catalog, (int)graph->header.db, (struct slice){graph->name, graph->header.name_len});
    if (graph->is_damaged || !d || graph->header.field >= d->schema->field_count) return false;
    struct vector_index *vectors = search_index_vectors(d->index, graph->header.field);
    return vectors && vector_index_restore(vectors, graph->saved);
}

static void give_all(struct search_graphs *graphs) {
    while (graphs->loaded && is_data_complete(graphs)) {
        struct loaded_graph *graph = graphs->loaded;
        graphs->loaded = graph->next;
        if (give_to_index(graphs->catalog, graph)) graph->saved = NULL;
        graph->next = graphs->unused;
        graphs->unused = graph;
    }
}

static void free_some(struct loaded_graph **list) {
    struct loaded_graph *graph = *list;
    if (!saved_graph_destroy_step(&graph->saved)) return;
    *list = graph->next;
    mem_free(graph);
}

bool search_graphs_have_work(const struct search_graphs *graphs) {
    return graphs->unused || (graphs->loaded && is_data_complete(graphs));
}

void search_graphs_step(struct search_graphs *graphs) {
    give_all(graphs);
    if (graphs->unused) free_some(&graphs->unused);
}

void search_graphs_deinit(struct search_graphs *graphs) {
    while (graphs->loaded || graphs->unused)
        free_some(graphs->loaded ? &graphs->loaded : &graphs->unused);
}

/* --- saving --- */

/* False: the field has no further part. */
static bool save_field(const struct search_definition *d, uint32_t field, uint32_t *node, struct buf *text) {
    struct vector_index *vectors = search_index_vectors(d->index, field);
    if (!vectors) return false;
    if (vector_index_is_restoring(vectors)) { /* a snapshot right after a load would lose the graph */
        if (search_index_prepare(d->index, &(struct budget){.steps = 1}))
            vector_index_step(vectors, &(struct budget){.steps = RESTORE_STEPS});
        return true;
    }
    struct part_header header = {(uint32_t)d->db, field, *node == 0, (uint32_t)d->schema->name.len};
    buf_append(text, &header, sizeof(header));
    buf_append_slice(text, d->schema->name);
    if (vector_index_save(vectors, node, text)) return true;
    buf_clear(text);
    return false;
}

static bool next_hint(void *owner, struct state_cursor *cursor, struct buf *text) {
    struct search_graphs *graphs = owner;
    give_all(graphs);
    if (cursor->item >= graphs->catalog->count) return false;
    const struct search_definition *d = graphs->catalog->definitions[cursor->item];
    if (cursor->item_id != d->id) *cursor = (struct state_cursor){.item = cursor->item, .item_id = d->id};
    for (; cursor->part < d->schema->field_count; cursor->part++, cursor->offset = 0)
        if (save_field(d, cursor->part, &cursor->offset, text)) return true;
    cursor->item++;
    return true;
}

/* --- the registry --- */

static bool compact(void *owner, struct state_cursor *cursor, size_t *budget) {
    const struct search_catalog *catalog = ((const struct search_graphs *)owner)->catalog;
    for (; cursor->item < catalog->count; cursor->item++, cursor->part = 0) {
        const struct search_definition *d = catalog->definitions[cursor->item];
        for (; cursor->part < d->schema->field_count; cursor->part++, cursor->offset = 0) {
            struct vector_index *vectors = search_index_vectors(d->index, cursor->part);
            if (vectors && !vector_index_compact(vectors, &cursor->offset, budget)) return false;
        }
        if (!search_index_compact(d->index, &cursor->offset, budget)) return false;
        cursor->offset = 0;
    }
    return true;
}

static void each(void *owner, state_visitor *visit, void *arg) {
    /* It has hints only. */
}

const struct state_kind search_graphs_state = {
    .name = "torc-graph", .each = each, .compact = compact, .load = load, .next_hint = next_hint};
