/* The saved form of an index's graph. It is a hint: the vectors come from the documents, and a saved node
 * only tells the links of a vector with the same fingerprint. So it need not be of one moment, and wrong
 * contents cost time or recall, but never give a wrong document or distance.
 *
 * It is a sequence of parts, each a sequence of nodes in little-endian words of 32 bits:
 *
 *      │ id │ fingerprint: low, high │ level │ for each layer from 0: count, the ids of the neighbours │
 */
#ifndef TORC_VECTOR_SAVED_GRAPH_H
#define TORC_VECTOR_SAVED_GRAPH_H

#include "common/base/buf.h"

struct hash_secret;
struct saved_graph;
struct vector_store;

/* The secret is copied. */
struct saved_graph *saved_graph_create(const struct hash_secret *secret);
/* Frees some of it. True: *saved is NULL. */
bool saved_graph_destroy_step(struct saved_graph **saved);
/* False: the part is damaged, and only the nodes before the damage were added. */
bool saved_graph_add_part(struct saved_graph *saved, struct slice part);

/* --- for the index --- */

/* See vector_index_save. */
bool saved_graph_write(const struct vector_store *store, uint32_t *cursor, struct buf *out);
/* Nodes may be stored and removed between steps, but not linked. False: nothing more can be restored. */
bool saved_graph_restore_step(struct saved_graph *saved, struct vector_store *store);

#endif
