/* The vectors of a vector set: projection, normalization and quantization. They round as in Redis, so that a
 * replica of either holds the same bytes. */
#ifndef TORC_TYPES_VECTORSET_ELEMENT_H
#define TORC_TYPES_VECTORSET_ELEMENT_H

#include "common/base/slice.h"

#define VECTORSET_M_DEFAULT 16
#define VECTORSET_M_MIN     4
#define VECTORSET_M_MAX     4096
#define VECTORSET_LINKS_MAX (4 * VECTORSET_M_MAX) /* of a stored element, in one layer */

/* The numbers are those of RDB. */
enum vectorset_quantization { VECTORSET_FLOATS, VECTORSET_BYTES, VECTORSET_BITS, VECTORSET_QUANTIZATIONS };

/* What the first element decides for the whole set. */
struct vectorset_shape {
    uint32_t quantization;
    uint32_t dimensions;
    uint32_t input_dimensions; /* before the projection; 0: there is none */
    uint32_t m;
};

struct vectorset_element {
    struct rank_item *name;
    char *attributes;
    size_t attributes_len;
    float norm;    /* the length of the vector that was given */
    float range;   /* with VECTORSET_BYTES: the value of code 127 */
    int8_t data[]; /* of the normalized vector */
};

bool vectorset_shape_is_valid(const struct vectorset_shape *shape);
size_t vectorset_data_bytes(const struct vectorset_shape *shape);
size_t vectorset_projection_bytes(const struct vectorset_shape *shape);

void vectorset_standard_projection(const struct vectorset_shape *shape, float *matrix);
/* Replaces the start of `values` by their projection. */
void vectorset_project(const struct vectorset_shape *shape, const float *matrix, float *values);

/* These return an element without name and attributes, for mem_free. The first normalizes `values` in place.
 * The second returns NULL if the stored vector is invalid. */
struct vectorset_element *vectorset_encode(const struct vectorset_shape *shape, float *values);
struct vectorset_element *vectorset_from_stored(const struct vectorset_shape *shape, struct slice data,
                                                uint64_t scales);
/* The bits of the range and of the norm, as RDB holds them. */
uint64_t vectorset_scales(const struct vectorset_element *element);

float vectorset_component(const struct vectorset_shape *shape, const struct vectorset_element *element,
                          size_t index);
/* From 0 for the same direction to 2 for the opposite one. */
float vectorset_distance(const struct vectorset_shape *shape, const struct vectorset_element *a,
                         const struct vectorset_element *b);

#endif
