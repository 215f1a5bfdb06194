/* Sums that decide stored bytes are added in Redis's order, and so do not use the kernels. */
#include "server/types/vectorset/element.h"
#include "common/base/mem.h"
#include "common/kernels/floats.h"
#include "common/kernels/kernels.h"
#include "server/vector/space.h"
#include <math.h>

#define NORM_GROUP   4
#define ROWS_AT_ONCE 4 /* of the projection, so that their additions overlap */

bool vectorset_shape_is_valid(const struct vectorset_shape *shape) {
    uint32_t input = shape->input_dimensions ? shape->input_dimensions : shape->dimensions;
    return shape->quantization < VECTORSET_QUANTIZATIONS && shape->dimensions > 0 &&
           shape->dimensions <= input && input <= VECTOR_DIMENSIONS_MAX && shape->m >= VECTORSET_M_MIN &&
           shape->m <= VECTORSET_M_MAX;
}

size_t vectorset_data_bytes(const struct vectorset_shape *shape) {
    if (shape->quantization == VECTORSET_BITS) return (shape->dimensions + 63) / 64 * sizeof(uint64_t);
    return shape->dimensions * (shape->quantization == VECTORSET_FLOATS ? sizeof(float) : 1);
}

size_t vectorset_projection_bytes(const struct vectorset_shape *shape) {
    return sizeof(float) * shape->dimensions * shape->input_dimensions;
}

/* The first rows of a Hadamard matrix. */
void vectorset_standard_projection(const struct vectorset_shape *shape, float *matrix) {
    float weight = (float)(1 / sqrt(shape->input_dimensions));
    for (uint32_t row = 0; row < shape->dimensions; row++)
        for (uint32_t column = 0; column < shape->input_dimensions; column++)
            *matrix++ = __builtin_parity(row & column) ? -weight : weight;
}

static inline float product(float a, float b) {
    float result = a * b;
    KEEP_ROUNDED(result);
    return result;
}

void vectorset_project(const struct vectorset_shape *shape, const float *matrix, float *values) {
    size_t columns = shape->input_dimensions, rows = shape->dimensions;
    float *result = mem_alloc((rows + ROWS_AT_ONCE) * sizeof(float));
    for (size_t row = 0; row < rows; row += ROWS_AT_ONCE) {
        float sums[ROWS_AT_ONCE] = {0};
        for (size_t column = 0; column < columns; column++)
            for (size_t i = 0; i < ROWS_AT_ONCE; i++)
                sums[i] +=
                    product(matrix[(row + i < rows ? row + i : row) * columns + column], values[column]);
        memcpy(result + row, sums, sizeof(sums));
    }
    memcpy(values, result, rows * sizeof(float));
    mem_free(result);
}

static struct vectorset_element *zeroed_element(const struct vectorset_shape *shape) {
    return mem_zalloc(sizeof(struct vectorset_element) + vectorset_data_bytes(shape) +
                      3); /* the graph pads it */
}

/* 1 for a zero vector. Whole groups of squares are summed first. */
static float norm_of(const float *values, size_t count) {
    size_t grouped = count - count % NORM_GROUP;
    float total = 0, group = 0;
    for (size_t i = 0; i < count; i++) {
        group += product(values[i], values[i]);
        if (i < grouped && (i + 1) % NORM_GROUP) continue;
        total += group;
        group = 0;
    }
    return total == 0 ? 1 : sqrtf(total);
}

struct vectorset_element *vectorset_encode(const struct vectorset_shape *shape, float *values) {
    struct vectorset_element *element = zeroed_element(shape);
    size_t count = shape->dimensions;
    float norm = norm_of(values, count);
    for (size_t i = 0; i < count; i++)
        values[i] /= norm;
    element->norm = norm;

    if (shape->quantization == VECTORSET_FLOATS) {
        memcpy(element->data, values, count * sizeof(float));
    } else if (shape->quantization == VECTORSET_BITS) {
        for (size_t i = 0; i < count; i++)
            ((uint8_t *)element->data)[i / 8] |= (values[i] > 0) << (i % 8);
    } else if (isfinite(norm)) {
        element->range = vector_quantize(values, count, element->data);
    }
    return element;
}

struct vectorset_element *vectorset_from_stored(const struct vectorset_shape *shape, struct slice data,
                                                uint64_t scales) {
    if (data.len != vectorset_data_bytes(shape)) return NULL;
    if (shape->quantization == VECTORSET_BYTES && memchr(data.ptr, INT8_MIN, data.len)) return NULL;
    struct vectorset_element *element = zeroed_element(shape);
    element->norm = float_from_bits((uint32_t)scales);
    if (shape->quantization == VECTORSET_BYTES) element->range = float_from_bits((uint32_t)(scales >> 32));
    memcpy(element->data, data.ptr, data.len);
    return element;
}

uint64_t vectorset_scales(const struct vectorset_element *element) {
    return (uint64_t)float_to_bits(element->range) << 32 | float_to_bits(element->norm);
}

float vectorset_component(const struct vectorset_shape *shape, const struct vectorset_element *element,
                          size_t index) {
    if (shape->quantization == VECTORSET_BITS)
        return (uint8_t)element->data[index / 8] >> (index % 8) & 1 ? 1 : -1;
    if (shape->quantization == VECTORSET_BYTES)
        return (float)element->data[index] * element->range / INT8_MAX * element->norm;
    float value;
    memcpy(&value, element->data + index * sizeof(value), sizeof(value));
    return value * element->norm;
}

float vectorset_distance(const struct vectorset_shape *shape, const struct vectorset_element *a,
                         const struct vectorset_element *b) {
    size_t count = shape->dimensions;
    if (shape->quantization == VECTORSET_BITS)
        return (float)kernels.hamming(a->data, b->data, (count + 63) / 64) * 2 / (float)count;
    float cosine;
    if (shape->quantization == VECTORSET_BYTES)
        cosine = product((float)kernels.dot_codes(a->data, b->data, count),
                         a->range / INT8_MAX * (b->range / INT8_MAX));
    else
        cosine = (float)kernels.dot(KERNEL_FLOAT32, a->data, b->data, count);
    if (cosine > 1) return 0;
    return cosine > -1 ? 1 - cosine : 2; /* also for NaN */
}
