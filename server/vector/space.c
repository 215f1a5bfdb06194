/* Components of each type, and the metrics in terms of the kernels. */
#include "server/vector/space.h"
#include "common/kernels/floats.h"
#include "common/kernels/kernels.h"
#include <math.h>

#define SAME_TYPE(name) ((int)VECTOR_##name == (int)KERNEL_##name)
static_assert(SAME_TYPE(FLOAT32) && SAME_TYPE(FLOAT64) && SAME_TYPE(BFLOAT16) && SAME_TYPE(FLOAT16) &&
                  SAME_TYPE(INT8) && SAME_TYPE(UINT8),
              "a type is passed to the kernels as it is");
static_assert(VECTOR_DIMENSIONS_MAX <= KERNEL_COMPONENTS_MAX, "the kernels take any vector");

static const size_t component_bytes[] = {[VECTOR_FLOAT32] = 4, [VECTOR_FLOAT64] = 8, [VECTOR_BFLOAT16] = 2,
                                         [VECTOR_FLOAT16] = 2, [VECTOR_INT8] = 1,    [VECTOR_UINT8] = 1};

size_t vector_bytes(const struct vector_space *space) {
    return component_bytes[space->type] * space->dimensions;
}

/* Shifts right, rounding to the nearest number and ties to even. */
static uint32_t shift_rounded(uint32_t bits, unsigned shift) {
    return (bits + (1U << (shift - 1)) - 1 + (bits >> shift & 1)) >> shift;
}

static uint32_t to_float16(float value) {
    uint32_t sign = float_to_bits(value) >> 16 & 0x8000;
    float magnitude = fabsf(value);
    if (isnan(value)) return 0x7e00;
    if (magnitude >= 0x1p16F) return sign | 0x7c00;
    if (magnitude < 0x1p-14F) return sign | (uint32_t)rintf(magnitude * 0x1p24F);
    return sign | shift_rounded(float_to_bits(magnitude * 0x1p-112F), 13);
}

bool vector_put(enum vector_type type, void *vector, size_t index, double value) {
    uint64_t bits = 0;
    int lowest = type == VECTOR_INT8 ? INT8_MIN : 0;
    switch (type) {
    case VECTOR_FLOAT32: bits = float_to_bits((float)value); break;
    case VECTOR_FLOAT64: memcpy(&bits, &value, sizeof(bits)); break;
    case VECTOR_BFLOAT16: bits = shift_rounded(float_to_bits((float)value), 16); break;
    case VECTOR_FLOAT16: bits = to_float16((float)value); break;
    case VECTOR_INT8:
    case VECTOR_UINT8:
        if (value != rint(value) || value < lowest || value > lowest + UINT8_MAX) return false;
        bits = (uint8_t)(int)value;
        break;
    }
    memcpy((char *)vector + index * component_bytes[type], &bits, component_bytes[type]);
    return true;
}

static float component_at(enum vector_type type, const uint8_t *at) {
    if (type == VECTOR_INT8) return (int8_t)*at;
    if (type == VECTOR_UINT8) return *at;
    if (type == VECTOR_FLOAT64) {
        double value;
        memcpy(&value, at, sizeof(value));
        return (float)value;
    }
    uint16_t bits = (uint16_t)(at[0] | at[1] << 8);
    return type == VECTOR_FLOAT16 ? float_from_float16(bits) : float_from_bfloat16(bits);
}

void vector_to_floats(const struct vector_space *space, const void *vector, float *out) {
    if (space->type == VECTOR_FLOAT32) {
        memcpy(out, vector, vector_bytes(space));
        return;
    }
    for (size_t i = 0; i < space->dimensions; i++)
        out[i] = component_at(space->type, (const uint8_t *)vector + i * component_bytes[space->type]);
}

double vector_square(const struct vector_space *space, const void *vector) {
    return kernels.dot((enum kernel_number)space->type, vector, vector, space->dimensions);
}

double vector_distance_with_squares(const struct vector_space *space, const void *a, double a_square,
                                    const void *b, double b_square) {
    enum kernel_number type = (enum kernel_number)space->type;
    double distance = 1;
    if (space->metric == VECTOR_L2)
        distance = kernels.squared_distance(type, a, b, space->dimensions);
    else if (space->metric == VECTOR_IP)
        distance -= kernels.dot(type, a, b, space->dimensions);
    else if (a_square * b_square != 0)
        distance -= kernels.dot(type, a, b, space->dimensions) / sqrt(a_square * b_square);
    if (isnan(distance)) return INFINITY;
    if (distance < 0 && space->metric == VECTOR_COSINE) return 0;
    return space->type == VECTOR_FLOAT64 ? distance : (float)distance;
}

double vector_distance(const struct vector_space *space, const void *a, const void *b) {
    if (space->metric != VECTOR_COSINE) return vector_distance_with_squares(space, a, 0, b, 0);
    return vector_distance_with_squares(space, a, vector_square(space, a), b, vector_square(space, b));
}

float vector_quantize(const float *values, size_t count, int8_t *codes) {
    uint32_t largest_bits = 0; /* magnitudes are ordered like their bits, and that loop is vectorized */
    for (size_t i = 0; i < count; i++) {
        uint32_t bits = float_to_bits(values[i]) & INT32_MAX;
        largest_bits = bits > largest_bits ? bits : largest_bits;
    }
    float largest = float_from_bits(largest_bits), factor = largest > 1e-30F ? 2 * INT8_MAX / largest : 0;
    for (size_t i = 0; i < count; i++) {
        int halves = (int)(values[i] * factor);
        codes[i] = (int8_t)(halves - halves / 2);
    }
    return largest;
}
