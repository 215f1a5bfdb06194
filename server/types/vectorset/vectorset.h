/* A vector set: named elements with a vector and optional attributes, in an HNSW graph by cosine distance.
 *
 *      by_name (hash table) ──► id ──► node of the graph: element, links
 *      in_order (tree) ──► name ◄────────────┘└──► attributes
 */
#ifndef TORC_TYPES_VECTORSET_H
#define TORC_TYPES_VECTORSET_H

#include "server/ds/rank_tree.h"
#include "server/ds/table.h"
#include "server/types/vectorset/element.h"
#include "server/value/value_walk.h"
#include "server/vector/candidates.h"
#include "server/vector/graph.h"

struct vectorset {
    struct graph graph; /* first; its payloads are struct vectorset_element */
    struct vectorset_shape shape;
    float *projection; /* owned: a row for each dimension; NULL unless the shape has input dimensions */
    const struct hash_secret *secret;
    struct table by_name; /* its items are ids plus 1 */
    struct rank_tree in_order;
    size_t attribute_count; /* elements that have attributes */
    size_t text_bytes;      /* memory of names and attributes */
    size_t drain_cursor;
    struct vectorset_walk *walk;
};

/* A piece is one element with its links. */
struct vectorset_piece {
    const struct vectorset *set;
    uint32_t id;
    uint32_t entry; /* of the graph, when the first piece was told */
    bool is_header; /* instead of an element: the first piece, for what the whole set has */
};

struct vectorset_walk {
    struct value_walk base;
    struct vectorset *set;
    uint32_t entry, next_id, id_limit;
    struct number_set told; /* and the elements that came after the walk began */
};

extern const struct value_ops vectorset_ops;
void vectorset_undo_begin(const struct entry *e); /* see struct undo_ops */

/* The shape must be valid. `projection` is copied; NULL gives the standard one, if the shape needs any. */
struct entry *vectorset_create(struct slice key, const struct vectorset_shape *shape, const void *projection,
                               const struct hash_secret *secret);

static inline struct vectorset *vectorset_of(const struct entry *e) {
    return entry_pointer(e);
}
static inline struct vectorset_element *vectorset_at(const struct vectorset *set, uint32_t id) {
    return graph_payload(&set->graph, id);
}
static inline struct slice vectorset_name(const struct vectorset *set, uint32_t id) {
    return rank_item_member(vectorset_at(set, id)->name);
}
/* Empty if it has none. */
static inline struct slice vectorset_attributes(const struct vectorset *set, uint32_t id) {
    const struct vectorset_element *element = vectorset_at(set, id);
    return (struct slice){element->attributes ? element->attributes : "", element->attributes_len};
}

/* GRAPH_NONE if it is absent. */
uint32_t vectorset_find(const struct vectorset *set, struct slice name);
/* Adds an element with a copy of this vector, or replaces its vector. Returns its id. */
uint32_t vectorset_put(struct vectorset *set, struct slice name, const struct vectorset_element *vector,
                       size_t effort);
/* Adds an element of a new name, which the caller must place in the graph. */
uint32_t vectorset_add_unlinked(struct vectorset *set, struct slice name,
                                const struct vectorset_element *vector);
void vectorset_remove(struct vectorset *set, uint32_t id);
/* An empty text removes them. */
void vectorset_set_attributes(struct vectorset *set, uint32_t id, struct slice text);

/* Tells the walk of an element, unless there is no walk or it has been told. */
void vectorset_tell_walk(struct vectorset *set, uint32_t id);

#endif
