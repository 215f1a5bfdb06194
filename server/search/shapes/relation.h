/* Checks and compares shapes, with the GEOS library. */
#ifndef TORC_SEARCH_RELATION_H
#define TORC_SEARCH_RELATION_H

#include "server/search/shapes/shape.h"

#define SEARCH_GEOS_POINT_BYTES 128 /* about what GEOS allocates for each point of a clause */

/* Of a document's shape to the query's. FT.EXPLAIN shows these numbers. */
enum search_relation { SEARCH_CONTAINS = 1, SEARCH_WITHIN, SEARCH_DISJOINT, SEARCH_INTERSECTS };

/* Loads the library. Returns NULL, or the text of an error reply. */
const char *search_geometry_error(void);
/* Returns NULL for a valid shape, or what is wrong, which is valid until the next call. It adds its effort to
 * `*edge_pairs`, which is limited, and which all shapes of a query share. */
const char *search_shape_check(const struct search_shape *shape, uint64_t *edge_pairs);

/* A shape with an index of its edges. Zero-initialised is none. */
struct search_prepared_shape {
    struct GEOSGeom_t *geometry;
    const struct GEOSPrepGeom_t *prepared;
};

struct search_shape_clause {
    enum search_relation relation;
    bool is_spherical;
    const struct search_shape *shape; /* borrowed, and valid */
    struct search_prepared_shape own; /* made at its first use */
    struct search_comparer *comparer; /* see comparer.h; NULL until it is needed */
};
void search_shape_clause_deinit(struct search_shape_clause *clause);

enum search_shape_verdict { SEARCH_SHAPE_NO, SEARCH_SHAPE_YES, SEARCH_SHAPE_FAILED, SEARCH_SHAPE_SLOW };

/* Adds its effort to `*work`, in about ten nanoseconds. Rather than take many milliseconds, it says SLOW. */
enum search_shape_verdict search_shape_compare_quickly(struct search_shape_clause *clause,
                                                       const struct search_shape *shape, uint64_t *work);
/* On any thread. */
enum search_shape_verdict search_shape_compare(struct search_shape_clause *clause,
                                               const struct search_shape *shape);

#endif
