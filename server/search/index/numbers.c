/* A point is stored as the number that a geo set has as its score, so a circle is a few ranges of numbers. */
#include "server/search/index/numbers.h"
#include "server/ds/geo.h"
#include "server/search/index/contents.h"
#include "server/search/index/number_column.h"

struct span {
    const struct search_pairs *order;
    struct search_pairs_at from, end;
};

static struct span span_of(const struct search_index *index, uint32_t field, struct search_range range) {
    struct span span = {.order = &index->contents->fields[field].order};
    if (!(range.min <= range.max)) return span;
    span.from = search_pairs_seek(span.order, search_number_key(range.min), 0);
    span.end = search_pairs_seek(span.order, search_number_key(range.max), SEARCH_NO_DOCUMENT);
    return span;
}

static bool shape_has(const struct geo_shape *shape, uint64_t key) {
    return geo_shape_has(shape, geo_decode(search_key_number(key)), NULL);
}

/* `shape` is NULL if the whole span matches. */
static inline void fill(struct span span, const struct geo_shape *shape, uint64_t *bits) {
    for (struct search_pairs_at at = span.from; at.leaf <= span.end.leaf && at.leaf < span.order->leaf_count;
         at.leaf++, at.at = 0) {
        const struct search_pairs_leaf *leaf = &span.order->leaves[at.leaf];
        const struct search_pair *end = leaf->pairs + (at.leaf == span.end.leaf ? span.end.at : leaf->count);
        for (const struct search_pair *pair = leaf->pairs + at.at; pair < end; pair++)
            if (shape == NULL || shape_has(shape, pair->key))
                bits[pair->id / 64] |= (uint64_t)1 << (pair->id % 64);
    }
}

size_t search_range_count(const struct search_index *index, uint32_t field, struct search_range range) {
    struct span span = span_of(index, field, range);
    return search_pairs_between(span.order, span.from, span.end);
}

void search_range_fill(const struct search_index *index, uint32_t field, struct search_range range,
                       uint64_t *bits) {
    fill(span_of(index, field, range), NULL, bits);
}

bool search_range_has(const struct search_index *index, uint32_t field, struct search_range range,
                      uint32_t document) {
    union search_cell cell = search_document_cell(index->documents, document, field);
    struct search_keys keys = search_cell_keys(&cell);
    bool has = false;
    for (size_t i = 0; i < keys.count; i++) {
        double number = search_key_number(keys.items[i]);
        has |= number >= range.min && number <= range.max;
    }
    return has && index->contents->fields[field].order.count; /* a NOINDEX field matches nothing */
}

bool search_number_of(const struct search_index *index, uint32_t field, uint32_t document, double *number) {
    union search_cell cell = search_document_cell(index->documents, document, field);
    struct search_keys keys = search_cell_keys(&cell);
    if (keys.count) *number = search_key_number(keys.items[0]);
    return keys.count > 0;
}

/* --- circles --- */

static struct geo_shape shape_of(const struct search_circle *circle) {
    return geo_circle((struct geo_point){circle->longitude, circle->latitude}, circle->radius_m);
}

static struct search_range range_of(struct geo_range codes) {
    return (struct search_range){(double)codes.min, (double)codes.max - 1};
}

size_t search_circle_count(const struct search_index *index, uint32_t field,
                           const struct search_circle *circle) {
    struct geo_shape shape = shape_of(circle);
    struct geo_range ranges[GEO_RANGES_MAX];
    size_t sum = 0;
    for (size_t i = geo_cover(&shape, ranges); i-- > 0;)
        sum += search_range_count(index, field, range_of(ranges[i]));
    return sum;
}

void search_circle_fill(const struct search_index *index, uint32_t field, const struct search_circle *circle,
                        uint64_t *bits) {
    struct geo_shape shape = shape_of(circle);
    struct geo_range ranges[GEO_RANGES_MAX];
    for (size_t i = geo_cover(&shape, ranges); i-- > 0;)
        fill(span_of(index, field, range_of(ranges[i])), ranges[i].inside ? NULL : &shape, bits);
}

bool search_circle_has(const struct search_index *index, uint32_t field, const struct search_circle *circle,
                       uint32_t document) {
    union search_cell cell = search_document_cell(index->documents, document, field);
    struct search_keys keys = search_cell_keys(&cell);
    struct geo_shape shape = shape_of(circle);
    for (size_t i = 0; i < keys.count; i++)
        if (shape_has(&shape, keys.items[i])) return true;
    return false;
}
