/* RDB holds an element as a double if Redis prints that double as the element's text. Redis prints with
 * Grisu2 (Loitsch, 2010), whose digits are not always the fewest or the nearest. So num_format_double would
 * change some texts, and this file repeats that algorithm for the magnitudes that have no exponent. */
#include "server/types/array/decimal.h"
#include <math.h>
#include <string.h>

#define FRACTION_BITS_MAX 60 /* so that a fraction can be multiplied by ten */
#define HIDDEN_BIT        ((uint64_t)1 << 52)

/* 10^decimal is about significand * 2^binary. */
static const struct power {
    uint64_t significand;
    int binary, decimal;
} powers[] = {
    {0xbce5086492111aeb, -130, -20}, {0x8cbccc096f5088cc, -103, -12}, {0xd1b71758e219652c, -77, -4},
    {0x9c40000000000000, -50, 4},    {0xe8d4a51000000000, -24, 12},
};

static uint64_t scale(uint64_t significand, const struct power *p) {
    return (uint64_t)(((__uint128_t)significand * p->significand + ((uint64_t)1 << 63)) >> 64);
}

/* Takes digits of the highest number that rounds to the double, until they round to it too. The last digit
 * is then lowered towards the double. */
static struct num_decimal grisu2(double magnitude) {
    uint64_t bits;
    memcpy(&bits, &magnitude, sizeof(bits));
    uint64_t significand = (bits | HIDDEN_BIT) << 11, half_step = 1 << 10;
    int exponent = (int)(bits >> 52) - 1022; /* the significand counts as a fraction */
    const struct power *p = powers;
    while (-(exponent + p->binary) > FRACTION_BITS_MAX)
        p++;
    int shift = -(exponent + p->binary);
    uint64_t high = scale(significand + half_step, p) - 1, distance = high - scale(significand, p);
    uint64_t width = high - scale(significand - (bits % HIDDEN_BIT ? half_step : half_step / 2), p) - 1;

    uint64_t unit = (uint64_t)1 << shift, rest = high & (unit - 1);
    struct num_decimal d = {high >> shift, -p->decimal};
    for (; rest + d.digits % 10 * unit <= width; d.exponent++, d.digits /= 10, unit *= 10)
        rest += d.digits % 10 * unit;
    for (bool is_near = rest <= width; !is_near; is_near = rest < width) {
        d = (struct num_decimal){d.digits * 10 + (rest * 10 >> shift), d.exponent - 1};
        rest = rest * 10 & (unit - 1);
        width *= 10;
        distance *= 10;
    }
    for (; rest < distance && width - rest >= unit && distance - rest > unit / 2; rest += unit)
        d.digits--;
    return d;
}

size_t array_format_decimal(char out[NUM_DOUBLE_CHARS_MAX], double value) {
    double magnitude = fabs(value);
    bool is_whole = magnitude <= 0x1p62 && magnitude == (double)(int64_t)magnitude;
    if (!is_whole && !(magnitude >= 1e-6 && magnitude < 1e25)) return 0;
    struct num_decimal d = is_whole ? (struct num_decimal){(uint64_t)magnitude, 0} : grisu2(magnitude);
    char digits[NUM_INT64_CHARS_MAX];
    int count = (int)num_format_uint64(digits, d.digits), point = count + d.exponent;
    if (d.exponent > 7 || (d.exponent < -6 && (point < -2 || point > 4))) return 0;

    size_t len = 0;
    if (signbit(value)) out[len++] = '-';
    for (int at = point > 0 ? 0 : point - 1; at < count || at <= point; at++) {
        if (at == point) out[len++] = '.';
        out[len++] = (char)(at >= 0 && at < count ? digits[at] : '0');
    }
    return len;
}
