/* The text of a shape, read as FLAT and as SPHERICAL. A valid shape must intersect itself. */
#include "common/base/panic.h"
#include "server/search/shapes/relation.h"
#include "server/search/shapes/wkt.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct search_arena arena = {0};
    uint64_t work = 0;
    for (int is_spherical = 0; size && is_spherical <= 1; is_spherical++) {
        const struct search_shape *shape;
        if (search_shape_parse(&arena, (struct slice){(const char *)data, size}, is_spherical, &shape) ||
            search_shape_check(shape, &(uint64_t){0}))
            continue;
        for (enum search_relation relation = SEARCH_CONTAINS; relation <= SEARCH_INTERSECTS; relation++) {
            struct search_shape_clause clause = {relation, is_spherical, .shape = shape};
            enum search_shape_verdict verdict = search_shape_compare_quickly(&clause, shape, &work);
            if (verdict == SEARCH_SHAPE_SLOW) verdict = search_shape_compare(&clause, shape);
            must(verdict == SEARCH_SHAPE_YES || relation != SEARCH_INTERSECTS);
            search_shape_clause_deinit(&clause);
        }
    }
    search_arena_deinit(&arena);
    return 0;
}
