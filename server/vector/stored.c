/* Quantization. Two vectors that are hardly farther apart than their rounding errors are compared exactly, so
 * data that quantizes badly makes the graph slower, but not worse. */
#include "server/vector/stored.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/kernels/kernels.h"
#include <float.h>
#include <math.h>

#define QUANTIZED_DIMENSIONS_MIN 64
#define SQUARE_MIN               1e-20 /* beyond these, sums of floats lose their precision */
#define SQUARE_MAX               1e30
#define SUM_ERROR                2e-4 /* relative, of the longest sum of floats */
#define RELIABLE_ERRORS          2    /* an estimate is used for vectors that are so many errors apart */
#define DEVIATIONS               4    /* that a bound allows for, unless it is strict */
#define NIBBLE_MAX               15

/* The `data` of a 4-bit copy. So few codes must not be wasted, so they span just the range of the vector's
 * components: code n stands for lowest + n * scale. */
struct nibbles {
    float lowest;
    uint32_t code_sum;
    uint8_t codes[];
};
static_assert(offsetof(struct stored_vector, data) % alignof(struct nibbles) == 0, "it is read in place");

static double dot_of_nibbles(const struct stored_vector *a, const struct stored_vector *b, uint32_t count) {
    const struct nibbles *x = (const void *)a->data, *y = (const void *)b->data;
    double mixed = (double)x->lowest * b->scale * y->code_sum + (double)y->lowest * a->scale * x->code_sum;
    return (double)x->lowest * y->lowest * count + mixed +
           (double)a->scale * b->scale * kernels.dot_nibbles(x->codes, y->codes, (count + 1) / 2);
}

static const void *exact_of(const struct vector_store *store, const struct stored_vector *stored,
                            void *buffer) {
    if (stored->label == LABEL_GIVEN) return store->given;
    if (stored->label == LABEL_NONE) return NULL;
    return store->conf.read(store->conf.owner, stored->label, stored->position, buffer);
}

bool stored_exact_distance(const struct vector_store *store, const struct stored_vector *a,
                           const struct stored_vector *b, double *distance) {
    const struct vector_space *space = &store->conf.space;
    if (!store->is_quantized) {
        *distance = vector_distance_with_squares(space, a->data, a->square, b->data, b->square);
        return true;
    }
    const void *exact_a = exact_of(store, a, store->buffers);
    const void *exact_b = exact_of(store, b, store->buffers + vector_bytes(space));
    if (!exact_a || !exact_b) return false;
    *distance = vector_distance(space, exact_a, exact_b);
    return true;
}

static float estimate_distance(const struct graph *graph, const void *first, const void *second) {
    const struct vector_store *store = (const struct vector_store *)graph;
    const struct vector_space *space = &store->conf.space;
    const struct stored_vector *a = first, *b = second;
    if (!store->is_quantized)
        return (float)vector_distance_with_squares(space, a->data, a->square, b->data, b->square);

    double dot = store_has_nibbles(store)
                     ? dot_of_nibbles(a, b, space->dimensions)
                     : (double)a->scale * b->scale * kernels.dot_codes(a->data, b->data, space->dimensions);
    double gap = a->square + b->square - 2 * dot, reliable = RELIABLE_ERRORS * (a->error + b->error), exact;
    if (gap < reliable * reliable && a->fingerprint != b->fingerprint &&
        stored_exact_distance(store, a, b, &exact))
        return (float)exact;
    if (space->metric == VECTOR_IP) return (float)(1 - dot);
    return (float)(space->metric == VECTOR_L2 ? gap : gap / 2);
}

double stored_lower_bound(const struct vector_store *store, const struct stored_vector *a,
                          const struct stored_vector *b, double estimate, bool is_strict) {
    const struct vector_space *space = &store->conf.space;
    if (!store->is_quantized)
        return space->type == VECTOR_FLOAT64 ? nextafterf((float)estimate, -INFINITY) : estimate;
    double error = (double)a->error + b->error;
    if (isinf(error)) return -INFINITY;
    double share = is_strict ? 1 : DEVIATIONS / sqrt(space->dimensions); /* of the error, in one direction */
    if (space->metric == VECTOR_IP) {
        double a_length = sqrt(a->square) + a->error, b_length = sqrt(b->square) + b->error;
        return estimate - share * (a->error * b_length + b->error * a_length) -
               SUM_ERROR * a_length * b_length - 2 * FLT_EPSILON;
    }
    double gap = space->metric == VECTOR_L2 ? estimate : 2 * estimate;
    if (gap <= 0) return 0;
    double bound = gap * (1 - SUM_ERROR) - 2 * share * error * sqrt(gap) - error * error;
    return space->metric == VECTOR_L2 ? bound : bound / 2 - SUM_ERROR;
}

/* Of the values times `factor`. */
static void quantize_to_nibbles(const float *values, uint32_t count, double factor,
                                struct stored_vector *stored) {
    struct nibbles *nibbles = (void *)stored->data;
    float lowest = values[0], highest = values[0];
    for (uint32_t i = 1; i < count; i++) {
        if (values[i] < lowest) lowest = values[i];
        if (values[i] > highest) highest = values[i];
    }
    double step = ((double)highest - lowest) / NIBBLE_MAX, error_square = 0;
    nibbles->lowest = (float)(lowest * factor);
    stored->scale = (float)(step * factor);
    for (uint32_t i = 0; i < count; i++) {
        unsigned code = step > 0 ? (unsigned)lrint(((double)values[i] - lowest) / step) : 0;
        nibbles->codes[i / 2] |= (uint8_t)(code << i % 2 * NIBBLE_BITS);
        nibbles->code_sum += code;
        double error = values[i] * factor - (nibbles->lowest + (double)stored->scale * code);
        error_square += error * error;
    }
    stored->square = dot_of_nibbles(stored, stored, count);
    stored->error = (float)(sqrt(error_square) * (1 + SUM_ERROR) + sqrt(stored->square) * 4 * FLT_EPSILON);
}

static void quantize(const struct vector_store *store, const void *vector, struct stored_vector *stored) {
    const struct vector_space *space = &store->conf.space;
    size_t count = space->dimensions;
    float *values = (void *)store->buffers;
    vector_to_floats(space, vector, values);
    double square = kernels.dot(KERNEL_FLOAT32, values, values, count);
    if (!(square > SQUARE_MIN && square < SQUARE_MAX)) {
        stored->error = INFINITY;
        return;
    }
    if (store_has_nibbles(store)) {
        quantize_to_nibbles(values, space->dimensions, space->metric == VECTOR_COSINE ? 1 / sqrt(square) : 1,
                            stored);
        return;
    }
    stored->scale = vector_quantize(values, count, stored->data) / INT8_MAX;
    int32_t code_square = kernels.dot_codes(stored->data, stored->data, count);
    float factor = 1;
    if (space->metric == VECTOR_COSINE) {
        stored->scale = (float)(1 / sqrt(code_square));
        factor = (float)(1 / sqrt(square));
    }
    float scale = stored->scale;
    for (size_t i = 0; i < count; i++)
        values[i] = values[i] * factor - (float)stored->data[i] * scale;
    stored->square = (double)scale * scale * code_square;
    stored->error = (float)(sqrt(kernels.dot(KERNEL_FLOAT32, values, values, count)) * (1 + SUM_ERROR) +
                            sqrt(stored->square) * 4 * FLT_EPSILON);
}

struct stored_vector *stored_create(const struct vector_store *store, const void *vector) {
    size_t bytes = vector_bytes(&store->conf.space);
    struct stored_vector *stored = mem_zalloc(store->graph.payload_bytes);
    stored->label = LABEL_GIVEN;
    stored->next = GRAPH_NONE;
    stored->fingerprint = XXH3_64bits(vector, bytes);
    if (store->is_quantized) {
        quantize(store, vector, stored);
    } else {
        memcpy(stored->data, vector, bytes);
        stored->square = vector_square(&store->conf.space, vector);
    }
    return stored;
}

void vector_store_init(struct vector_store *store, const struct vector_index_conf *conf) {
    static const struct graph_ops ops = {.distance = estimate_distance,
                                         .vector_offset = offsetof(struct stored_vector, fingerprint)};
    size_t bytes = vector_bytes(&conf->space), count = conf->space.dimensions;
    must(count > 0 && count <= VECTOR_DIMENSIONS_MAX);
    *store = (struct vector_store){
        .conf = *conf, .is_quantized = conf->read && count >= QUANTIZED_DIMENSIONS_MIN && bytes > count};
    if (store->is_quantized) {
        store->buffers = mem_alloc(2 * bytes);
        bytes = count;
    }
    store->component_bits =
        store->is_quantized && conf->prefers_nibbles ? NIBBLE_BITS : (unsigned)(8 * bytes / count);
    if (store_has_nibbles(store)) bytes = sizeof(struct nibbles) + (count + 1) / 2;
    uint32_t m = conf->m > GRAPH_M_MIN ? conf->m : GRAPH_M_MIN;
    graph_init(&store->graph, &ops, offsetof(struct stored_vector, data) + bytes, conf->is_hnsw ? m : 0);
}
