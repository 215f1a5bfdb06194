/* The index of one vector field, FLAT or HNSW. Its vectors are labelled by document numbers, which should be
 * dense and may be used again. vector_search.h searches it. */
#ifndef TORC_VECTOR_VECTOR_INDEX_H
#define TORC_VECTOR_VECTOR_INDEX_H

#include "common/base/budget.h"
#include "server/vector/index_conf.h"

struct buf;
struct saved_graph;
struct vector_index;

struct vector_index *vector_index_create(const struct vector_index_conf *conf);
/* Frees a part, or all if `budget` is NULL. True: nothing is left, and *index is NULL. After the first call
 * `read` is not called, and open searches find nothing more. */
bool vector_index_destroy(struct vector_index **index, struct budget *budget);

/* Replaces the label's vectors by these `count` adjacent ones (copied). It is cheap if they are among those
 * that it replaces, or those of the label that was removed last. */
void vector_index_set(struct vector_index *index, uint32_t label, const void *vectors, size_t count);
/* The same for `removed` of its vectors from `start` on. `read` must already use the new positions. */
void vector_index_splice(struct vector_index *index, uint32_t label, uint32_t start, uint32_t removed,
                         const void *vectors, size_t count);
/* The label may be absent. */
void vector_index_remove(struct vector_index *index, uint32_t label);
bool vector_index_has(const struct vector_index *index, uint32_t label);
size_t vector_index_count(const struct vector_index *index); /* of vectors */
size_t vector_index_memory(const struct vector_index *index);
unsigned vector_index_component_bits(const struct vector_index *index); /* as it holds them */
/* Moves vectors out of slabs that are being evacuated, until the budget (decreased) is spent. The cursor
 * starts as 0. True: it is through. */
bool vector_index_compact(struct vector_index *index, uint32_t *cursor, size_t *budget);

/* For an empty index that is about to get existing keys: until the first vector_index_step, new vectors are
 * only stored. Searches are complete at all times, because they scan while the graph is incomplete. */
void vector_index_defer(struct vector_index *index);
/* Whether vector_index_step has work. A label with very many vectors also leaves some. */
bool vector_index_has_work(const struct vector_index *index);
void vector_index_step(struct vector_index *index, struct budget *budget);

/* Appends the next part of the saved graph (saved_graph.h), which may be empty. The cursor starts as 0, and
 * the index may change between calls. False: no part is left. */
bool vector_index_save(const struct vector_index *index, uint32_t *cursor, struct buf *out);
/* Takes a saved graph, whose links the next steps use for the vectors that the index then has. False: it is
 * not taken, because the index is not deferring. */
bool vector_index_restore(struct vector_index *index, struct saved_graph *saved);
bool vector_index_is_restoring(const struct vector_index *index);
/* The vectors that wait to be linked, and those that were linked from a saved graph. */
size_t vector_index_unlinked_count(const struct vector_index *index);
size_t vector_index_restored_count(const struct vector_index *index);

#endif
