/* The shapes of a GEOSHAPE field, by document and by place. */
#ifndef TORC_SEARCH_SHAPE_COLUMN_H
#define TORC_SEARCH_SHAPE_COLUMN_H

#include "server/search/index/documents.h"
#include "server/search/index/pairs.h"
#include "server/search/shapes/shape.h"

/* NULL: the document has none. */
const struct search_shape *search_shape_of(const struct search_documents *documents, uint32_t field,
                                           uint32_t document);
/* Counts the documents whose shapes may meet the box, visible or not, and sets their `bits` (may be NULL). */
size_t search_shapes_near(const struct search_pairs *order, bool is_spherical, struct search_box box,
                          uint64_t *bits);

/* --- for this folder --- */

/* The document's shape if it was parsed from a text with this hash, or else NULL. */
const struct search_shape *search_shape_column_find(const struct search_documents *documents, uint32_t field,
                                                    uint32_t document, uint64_t text_hash);
/* The shape is copied. NULL removes it. */
void search_shape_column_set(struct search_documents *documents, uint32_t field, struct search_pairs *order,
                             uint32_t document, const struct search_shape *shape, uint64_t text_hash);

#endif
