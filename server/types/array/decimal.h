/* The text for which a double stands in an array. */
#ifndef TORC_TYPES_ARRAY_DECIMAL_H
#define TORC_TYPES_ARRAY_DECIMAL_H

#include "common/base/num.h"

/* Writes digits with a point, and returns their length. 0: Redis would print an exponent, or no number. */
size_t array_format_decimal(char out[NUM_DOUBLE_CHARS_MAX], double value);

#endif
