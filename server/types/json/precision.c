/* A document keeps the short decimal, not the bits of the format. So its text is all there is to save. */
#include "server/types/json/precision.h"
#include "common/base/num.h"
#include <float.h>
#include <math.h>

static const struct json_precision formats[] = {
    {"FP16", "value out of range for F16", 11, -13, 65504},
    {"BF16", "value out of range for BF16", 8, FLT_MIN_EXP, 0x1.fep127},
    {"FP32", "value out of range for F32", FLT_MANT_DIG, FLT_MIN_EXP, FLT_MAX},
    {"FP64", "value out of range for F64", DBL_MANT_DIG, DBL_MIN_EXP, DBL_MAX},
};

const struct json_precision *json_precision_named(struct slice name) {
    for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]); i++)
        if (slice_is(name, formats[i].name)) return &formats[i];
    return NULL;
}

static double nearest(const struct json_precision *p, double magnitude) {
    int exponent;
    (void)frexp(magnitude, &exponent);
    int unit = (exponent < p->exponent_min ? p->exponent_min : exponent) - p->bits;
    return ldexp(rint(ldexp(magnitude, -unit)), unit);
}

static double shorten(const struct json_precision *p, double exact) {
    struct num_decimal d = num_to_decimal(exact);
    int certain_digits = (p->bits - 1) * 3 / 10;
    for (int dropped = num_uint64_digits(d.digits) - certain_digits; dropped > 0; dropped--) {
        uint64_t unit = num_powers_of_ten[dropped];
        double candidate =
            num_from_decimal((struct num_decimal){(d.digits + unit / 2) / unit, d.exponent + dropped});
        if (nearest(p, candidate) == exact) return candidate;
    }
    return exact;
}

bool json_precision_round(const struct json_precision *p, double *number) {
    if (p->bits == DBL_MANT_DIG) return true;
    double exact = nearest(p, fabs(*number));
    if (exact > p->max) return false;
    bool keeps_digits = p->bits < FLT_MANT_DIG && exact == floor(exact); /* as RedisJSON prints it */
    *number = copysign(keeps_digits ? exact : shorten(p, exact), *number);
    return true;
}
