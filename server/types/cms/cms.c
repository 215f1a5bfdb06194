/* The operations of count-min sketches (see cms.h). The hash of a row has the row's number as its seed. */
#include "server/types/cms/cms.h"
#include "common/base/murmur.h"
#include "server/ds/pace.h"

#define MERGE_COUNTERS 1024 /* that are summed at a time */

static size_t index_of(const struct cms *c, struct slice item, uint32_t row) {
    uint32_t hash = murmur32(item, row);
    return row * c->width + (c->width > UINT32_MAX ? hash : hash % (uint32_t)c->width);
}

static uint32_t *counters_of(const struct sketch *s) {
    return sketch_arrays(s)[0].bytes;
}

uint32_t cms_query(const struct sketch *s, struct slice item) {
    const struct cms *c = sketch_head(s);
    uint32_t least = UINT32_MAX;
    for (uint32_t row = 0; row < c->depth; row++) {
        uint32_t count = counters_of(s)[index_of(c, item, row)];
        least = count < least ? count : least;
    }
    return least;
}

uint32_t cms_increment(struct sketch *s, struct slice item, uint64_t amount) {
    struct cms *c = sketch_head(s);
    uint32_t least = UINT32_MAX, *counters = counters_of(s);
    for (uint32_t row = 0; row < c->depth; row++) {
        size_t at = index_of(c, item, row);
        sketch_will_change(s, 0, at * sizeof(*counters), sizeof(*counters));
        counters[at] = amount < UINT32_MAX - counters[at] ? counters[at] + (uint32_t)amount : UINT32_MAX;
        least = counters[at] < least ? counters[at] : least;
    }
    c->total += amount;
    return least;
}

/* --- merging --- */

static bool add_product(int64_t *sum, uint64_t count, int64_t weight) {
    int64_t product;
    return !__builtin_mul_overflow(count, weight, &product) && !__builtin_add_overflow(*sum, product, sum);
}

/* A quick proof that every sum is in range, from an upper bound of each source's counters. */
static bool sums_surely_fit(const struct cms_source *sources, size_t count, size_t len) {
    int64_t bound = 0;
    for (const struct cms_source *source = sources; source < sources + count; source++) {
        const uint32_t *counters = counters_of(source->sketch);
        uint32_t bits = 0;
        for (size_t first = 0; first < len; first += MERGE_COUNTERS) {
            size_t end = len - first < MERGE_COUNTERS ? len : first + MERGE_COUNTERS;
            for (size_t i = first; i < end; i++)
                bits |= counters[i];
            pace_bytes(MERGE_COUNTERS * sizeof(*counters));
        }
        if (source->weight < 0 || !add_product(&bound, bits, source->weight)) return false;
    }
    return bound <= UINT32_MAX;
}

static bool sums_fit(const struct cms_source *sources, size_t count, size_t len) {
    for (size_t i = 0; i < len; i++) {
        int64_t sum = 0;
        for (size_t k = 0; k < count; k++)
            if (!add_product(&sum, counters_of(sources[k].sketch)[i], sources[k].weight)) return false;
        if (sum < 0 || sum > UINT32_MAX) return false;
        pace(1);
    }
    return true;
}

bool cms_merge(struct sketch *s, const struct cms_source *sources, size_t count) {
    struct cms *c = sketch_head(s);
    size_t len = c->width * c->depth;
    int64_t total = 0;
    for (size_t k = 0; k < count; k++)
        if (!add_product(&total, ((const struct cms *)sketch_head(sources[k].sketch))->total,
                         sources[k].weight))
            return false;
    if (total < 0 || !(sums_surely_fit(sources, count, len) || sums_fit(sources, count, len))) return false;

    sketch_will_change(s, 0, 0, len * sizeof(uint32_t));
    for (size_t first = 0; first < len; first += MERGE_COUNTERS) {
        size_t run = len - first < MERGE_COUNTERS ? len - first : MERGE_COUNTERS;
        uint32_t sums[MERGE_COUNTERS] = {0}; /* the results fit, so arithmetic modulo 2^32 is exact */
        for (size_t k = 0; k < count; k++) {
            const uint32_t *from = counters_of(sources[k].sketch) + first,
                           weight = (uint32_t)sources[k].weight;
            for (size_t i = 0; i < run; i++)
                sums[i] += from[i] * weight;
        }
        memcpy(counters_of(s) + first, sums, run * sizeof(*sums));
        pace_bytes(count * sizeof(sums));
    }
    c->total = (uint64_t)total;
    return true;
}
