/* The formats to which JSON.SET's option FPHA rounds the numbers of arrays. */
#ifndef TORC_JSON_PRECISION_H
#define TORC_JSON_PRECISION_H

#include "common/base/slice.h"

struct json_precision {
    const char *name, *range_error;
    int bits, exponent_min; /* as FLT_MANT_DIG and FLT_MIN_EXP */
    double max;
};

/* NULL: there is none of that name. */
const struct json_precision *json_precision_named(struct slice name);
/* Replaces the number by the shortest decimal that has the same value in that format. False: it is too large.
 */
bool json_precision_round(const struct json_precision *p, double *number);

#endif
