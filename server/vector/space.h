/* A vector space: the type and number of the components, and the metric. Vectors are little-endian bytes of
 * any alignment. Distances are the same on every processor. */
#ifndef TORC_VECTOR_SPACE_H
#define TORC_VECTOR_SPACE_H

#include <stddef.h>
#include <stdint.h>

#define VECTOR_DIMENSIONS_MAX 65536

/* Both have the numbers of RediSearch's files. */
enum vector_type {
    VECTOR_FLOAT32,
    VECTOR_FLOAT64,
    VECTOR_BFLOAT16,
    VECTOR_FLOAT16,
    VECTOR_INT8,
    VECTOR_UINT8
};
enum vector_metric {
    VECTOR_L2,     /* the square of the Euclidean distance */
    VECTOR_IP,     /* one minus the inner product */
    VECTOR_COSINE, /* one minus the cosine; 1 if a vector is zero */
};

struct vector_space {
    enum vector_type type;
    enum vector_metric metric;
    uint32_t dimensions; /* 1 to VECTOR_DIMENSIONS_MAX */
};

size_t vector_bytes(const struct vector_space *space);
/* Stores a component, rounded to the type. False: an integer type cannot hold the value. */
bool vector_put(enum vector_type type, void *vector, size_t index, double value);
void vector_to_floats(const struct vector_space *space, const void *vector, float *out);
/* Rounded to a float unless the type is FLOAT64. Never NaN: infinity takes its place. */
double vector_distance(const struct vector_space *space, const void *a, const void *b);

/* The same, for a caller that has kept the vector_square of both. */
double vector_distance_with_squares(const struct vector_space *space, const void *a, double a_square,
                                    const void *b, double b_square);
double vector_square(const struct vector_space *space, const void *vector);

/* Rounds finite values to codes from -127 to 127. Returns the largest magnitude, for which 127 stands. */
float vector_quantize(const float *values, size_t count, int8_t *codes);

#endif
