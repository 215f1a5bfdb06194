/* See relation.h. Boxes decide most comparisons. For the others, a document's shape becomes an object of GEOS
 * only while it is compared, so that all lasting memory is the index's own, and counted. */
#define GEOS_USE_ONLY_R_API
#include "server/search/shapes/relation.h"
#include "base/optional_libraries.h"
#include "common/base/mem.h"
#include "server/search/library/library.h"
#include "server/search/shapes/sphere.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#ifdef LIBRARY_GEOS
#include <geos_c.h>

#define EDGE_PAIRS_MAX        4000000 /* that a check may have to compare: it cannot yield */
#define FEW_POINTS            128
#define CALL_WORK             64
#define QUICK_POINTS          8192 /* of a document */
#define QUICK_TOUCHING_POINTS 1024 /* of two polygons whose borders meet */

#define FUNCTIONS(X)                                                                                         \
    X(GEOS_init_r)                                                                                           \
    X(GEOS_finish_r)                                                                                         \
    X(GEOSFree_r)                                                                                            \
    X(GEOSCoordSeq_create_r)                                                                                 \
    X(GEOSCoordSeq_setXY_r)                                                                                  \
    X(GEOSGeom_createPointFromXY_r)                                                                          \
    X(GEOSGeom_createLinearRing_r)                                                                           \
    X(GEOSGeom_createPolygon_r)                                                                              \
    X(GEOSGeom_destroy_r)                                                                                    \
    X(GEOSisValidReason_r)                                                                                   \
    X(GEOSUnion_r)                                                                                           \
    X(GEOSPrepare_r)                                                                                         \
    X(GEOSPreparedGeom_destroy_r)                                                                            \
    X(GEOSPreparedContains_r)                                                                                \
    X(GEOSPreparedContainsProperly_r)                                                                        \
    X(GEOSPreparedIntersects_r)

static struct {
    FUNCTIONS(SEARCH_LIBRARY_POINTER)
} api;
static const struct search_symbol symbols[] = {FUNCTIONS(SEARCH_LIBRARY_SYMBOL){0}};
static struct search_library library = {"GEOSHAPE", LIBRARY_GEOS, "libgeos-c1v5 or libgeos-c1t64",
                                        .symbols = symbols};
static thread_local GEOSContextHandle_t geos;

const char *search_geometry_error(void) {
    const char *error = search_library_load(&library);
    if (!error && !geos) geos = api.GEOS_init_r();
    return error;
}

static GEOSGeometry *create_ring(const struct search_point *points, uint32_t count, double shift) {
    GEOSCoordSequence *sequence = api.GEOSCoordSeq_create_r(geos, count, 2);
    for (uint32_t i = 0; i < count; i++)
        api.GEOSCoordSeq_setXY_r(geos, sequence, i, points[i].x + shift, points[i].y);
    return api.GEOSGeom_createLinearRing_r(geos, sequence);
}

static GEOSGeometry *create_geometry(const struct search_shape *s, double shift) {
    if (s->ring_count == 0)
        return api.GEOSGeom_createPointFromXY_r(geos, s->points[0].x + shift, s->points[0].y);
    const uint32_t *ends = search_shape_ring_ends(s);
    GEOSGeometry *outer = create_ring(s->points, ends[0], shift);
    GEOSGeometry **holes = mem_alloc(s->ring_count * sizeof(GEOSGeometry *));
    for (uint32_t i = 1; i < s->ring_count; i++)
        holes[i - 1] = create_ring(s->points + ends[i - 1], ends[i] - ends[i - 1], shift);
    GEOSGeometry *polygon = api.GEOSGeom_createPolygon_r(geos, outer, holes, s->ring_count - 1);
    mem_free(holes);
    return polygon;
}

/* --- validity --- */

static int compare_numbers(const void *a, const void *b) {
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

/* The pairs of edges that overlap when they are projected on a slanted line, which few borders follow. */
static uint64_t count_overlaps(const struct search_shape *s, double slope) {
    double *starts = mem_alloc(2 * sizeof(double) * s->point_count), *ends = starts + s->point_count;
    const uint32_t *ring_end = search_shape_ring_ends(s);
    size_t count = 0;
    for (uint32_t i = 1; i < s->point_count; i++) {
        if (i == *ring_end) {
            ring_end++;
            continue;
        }
        struct search_point a = s->points[i - 1], b = s->points[i];
        starts[count] = fmin(a.x, b.x) + fmin(a.y * slope, b.y * slope);
        ends[count++] = fmax(a.x, b.x) + fmax(a.y * slope, b.y * slope);
    }
    qsort(starts, count, sizeof(double), compare_numbers);
    qsort(ends, count, sizeof(double), compare_numbers);
    uint64_t pairs = 0;
    for (size_t i = 0, ended = 0; i < count; i++) {
        while (ends[ended] < starts[i])
            ended++;
        pairs += i - ended;
    }
    mem_free(starts);
    return pairs;
}

/* Edges whose boxes meet overlap in every projection. */
static uint64_t edge_pairs_of(const struct search_shape *s) {
    if (s->point_count <= FEW_POINTS) return s->point_count * s->point_count / 2;
    uint64_t across = count_overlaps(s, 0.1), along = count_overlaps(s, -10);
    return across < along ? across : along;
}

const char *search_shape_check(const struct search_shape *shape, uint64_t *edge_pairs) {
    static char fault[160];
    if (search_geometry_error()) return library.error;
    if (shape->ring_count == 0) return NULL;
    *edge_pairs += edge_pairs_of(shape);
    if (*edge_pairs > EDGE_PAIRS_MAX) return "The polygon has too many edges side by side. Simplify it";
    GEOSGeometry *geometry = create_geometry(shape, 0);
    char *reason = api.GEOSisValidReason_r(geos, geometry);
    bool is_valid = reason && strcmp(reason, "Valid Geometry") == 0;
    if (!is_valid)
        snprintf(fault, sizeof(fault), "invalid geometry: %s", reason ? reason : "GEOS cannot check it");
    api.GEOSFree_r(geos, reason);
    api.GEOSGeom_destroy_r(geos, geometry);
    return is_valid ? NULL : fault;
}

/* --- relations --- */

static void release(struct search_prepared_shape *p) {
    if (p->prepared) api.GEOSPreparedGeom_destroy_r(geos, p->prepared);
    if (p->geometry) api.GEOSGeom_destroy_r(geos, p->geometry);
    *p = (struct search_prepared_shape){0};
}

void search_shape_clause_deinit(struct search_shape_clause *clause) {
    release(&clause->own);
}

/* A shape that `encircles` the globe is joined with its copies on both sides, which removes its seam. */
static bool prepare(struct search_prepared_shape *p, const struct search_shape *shape, bool encircles) {
    if (p->geometry) return p->prepared != NULL;
    p->geometry = create_geometry(shape, 0);
    for (int side = -1; encircles && p->geometry && side <= 1; side += 2) {
        GEOSGeometry *before = p->geometry, *copy = create_geometry(shape, side * SEARCH_TURN);
        p->geometry = api.GEOSUnion_r(geos, before, copy);
        api.GEOSGeom_destroy_r(geos, before);
        api.GEOSGeom_destroy_r(geos, copy);
    }
    if (p->geometry) p->prepared = api.GEOSPrepare_r(geos, p->geometry);
    return p->prepared != NULL;
}

static bool boxes_allow(struct search_box outer, struct search_box inner, double shift, bool contains) {
    struct search_point low = contains ? inner.min : inner.max, high = contains ? inner.max : inner.min;
    return outer.min.x <= low.x + shift && outer.min.y <= low.y && outer.max.x >= high.x + shift &&
           outer.max.y >= high.y;
}

static_assert(SEARCH_SHAPE_YES == 1 && SEARCH_SHAPE_FAILED == 2, "the results of GEOS are verdicts");

/* For a polygon that is not well inside. Where borders meet, GEOS may build a graph of all edges. But most
 * polygons that cross a border have a corner beyond it. */
static int judge_by_corners(const GEOSPreparedGeometry *outer, const struct search_shape *inner,
                            double shift) {
    for (uint32_t i = 0; i < inner->point_count; i += 1 + inner->point_count / FEW_POINTS) {
        GEOSGeometry *corner =
            api.GEOSGeom_createPointFromXY_r(geos, inner->points[i].x + shift, inner->points[i].y);
        bool is_outside = api.GEOSPreparedIntersects_r(geos, outer, corner) == SEARCH_SHAPE_NO;
        api.GEOSGeom_destroy_r(geos, corner);
        if (is_outside) return SEARCH_SHAPE_NO;
    }
    return SEARCH_SHAPE_SLOW;
}

/* The verdict on whether `outer` contains or intersects `inner`, as the clause asks. */
static int compare(const struct search_shape_clause *clause, struct search_prepared_shape *prepared,
                   const struct search_shape *outer, const struct search_shape *inner, bool is_quick,
                   uint64_t *work) {
    bool contains = clause->relation == SEARCH_CONTAINS || clause->relation == SEARCH_WITHIN;
    if (contains && outer->ring_count == 0) return false; /* as in RediSearch, not even an equal point */
    struct search_box box = outer->box;
    bool encircles = contains && clause->is_spherical && box.max.x - box.min.x >= SEARCH_TURN;
    box.min.x -= encircles * SEARCH_TURN;
    box.max.x += encircles * SEARCH_TURN;
    const struct search_shape *document = clause->relation == SEARCH_CONTAINS ? outer : inner;
    bool is_cautious = is_quick && contains && inner->ring_count &&
                       outer->point_count + inner->point_count > QUICK_TOUCHING_POINTS;
    int turns = clause->is_spherical ? SEARCH_TURNS_MAX : 0, result = false;
    for (int turn = -turns; turn <= turns && !result; turn++) {
        if (!boxes_allow(box, inner->box, turn * SEARCH_TURN, contains)) continue;
        *work += CALL_WORK + outer->point_count + inner->point_count;
        if (is_quick && document->point_count > QUICK_POINTS) return SEARCH_SHAPE_SLOW;
        if (!prepare(prepared, outer, encircles)) return SEARCH_SHAPE_FAILED;
        GEOSGeometry *other = create_geometry(inner, turn * SEARCH_TURN);
        result = (uint8_t)(!contains     ? api.GEOSPreparedIntersects_r
                           : is_cautious ? api.GEOSPreparedContainsProperly_r
                                         : api.GEOSPreparedContains_r)(geos, prepared->prepared, other);
        api.GEOSGeom_destroy_r(geos, other);
        if (is_cautious && !result) result = judge_by_corners(prepared->prepared, inner, turn * SEARCH_TURN);
    }
    return result;
}

static enum search_shape_verdict judge(struct search_shape_clause *clause, const struct search_shape *shape,
                                       bool is_quick, uint64_t *work) {
    struct search_prepared_shape document = {0};
    int result = clause->relation == SEARCH_CONTAINS
                     ? compare(clause, &document, shape, clause->shape, is_quick, work)
                     : compare(clause, &clause->own, clause->shape, shape, is_quick, work);
    release(&document);
    if (clause->relation == SEARCH_DISJOINT && result <= SEARCH_SHAPE_YES) result = !result;
    return (enum search_shape_verdict)result;
}

enum search_shape_verdict search_shape_compare_quickly(struct search_shape_clause *clause,
                                                       const struct search_shape *shape, uint64_t *work) {
    return judge(clause, shape, true, work);
}

enum search_shape_verdict search_shape_compare(struct search_shape_clause *clause,
                                               const struct search_shape *shape) {
    GEOSContextHandle_t lasting = geos; /* a helper thread has none */
    geos = api.GEOS_init_r();
    enum search_shape_verdict verdict = judge(clause, shape, false, &(uint64_t){0});
    api.GEOS_finish_r(geos);
    geos = lasting;
    return verdict;
}

#else /* no shape passes its check, so none is compared */

const char *search_geometry_error(void) {
    static struct search_library missing = {"GEOSHAPE", .package = "libgeos-dev"};
    return search_library_load(&missing);
}

const char *search_shape_check(const struct search_shape *shape, uint64_t *edge_pairs) {
    return search_geometry_error();
}

void search_shape_clause_deinit(struct search_shape_clause *clause) {}

enum search_shape_verdict search_shape_compare_quickly(struct search_shape_clause *clause,
                                                       const struct search_shape *shape, uint64_t *work) {
    return SEARCH_SHAPE_FAILED;
}

enum search_shape_verdict search_shape_compare(struct search_shape_clause *clause,
                                               const struct search_shape *shape) {
    return SEARCH_SHAPE_FAILED;
}

#endif
