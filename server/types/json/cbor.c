/* Only what RedisJSON writes is accepted: definite lengths, and typed arrays that are little-endian. The
 * builder's frames count the items that are still to come. Floats keep their exact values. */
#include "server/types/json/cbor.h"
#include <math.h>

enum major { UNSIGNED, NEGATIVE, BYTES, TEXT, ARRAY, MAP, TAGGED, SIMPLE };
enum minor { IS_FALSE = 20, IS_TRUE, IS_NULL, ONE_BYTE = 24, TWO_BYTES, FOUR_BYTES, EIGHT_BYTES };

/* The tag of a typed array has these bits, and two for the width. */
enum { TYPED = 64, TYPED_FLOAT = 16, TYPED_SIGNED = 8, TYPED_LITTLE_ENDIAN = 4, TYPED_BFLOAT16 = 65536 };

struct head {
    enum major major;
    unsigned minor;
    uint64_t number;
};

static struct slice take(struct json_cbor *c, size_t len) {
    c->rest = (struct slice){c->rest.ptr + len, c->rest.len - len};
    return (struct slice){c->rest.ptr - len, len};
}

static bool read_head(struct json_cbor *c, struct head *h) {
    if (c->rest.len == 0) return false;
    uint8_t first = (uint8_t)*take(c, 1).ptr;
    *h = (struct head){first >> 5, first & 31, first & 31};
    if (h->minor < ONE_BYTE) return true;
    size_t width = (size_t)1 << (h->minor - ONE_BYTE);
    if (h->minor > EIGHT_BYTES || width > c->rest.len) return false;
    for (h->number = 0; width; width--)
        h->number = h->number << 8 | (uint8_t)*take(c, 1).ptr;
    return true;
}

static bool put_float(struct buf *out, uint64_t bits, size_t width) {
    double number;
    if (width == sizeof(double)) {
        memcpy(&number, &bits, sizeof(number));
    } else if (width == sizeof(float)) {
        float single;
        memcpy(&single, &bits, sizeof(single));
        number = single;
    } else {
        int exponent = (int)(bits >> 10 & 31), fraction = (int)(bits & 1023);
        number = exponent == 31 ? INFINITY
                 : exponent     ? ldexp(1024 + fraction, exponent - 25)
                                : ldexp(fraction, -24);
        if (bits >> 15) number = -number;
    }
    if (isfinite(number)) json_put_double(out, number);
    return isfinite(number);
}

/* 0: the tag is not known. */
static size_t element_width(uint64_t tag) {
    if (tag == TYPED_BFLOAT16) return 2;
    if (tag < TYPED || tag >= TYPED + TYPED_FLOAT + TYPED_SIGNED) return 0;
    size_t width = (size_t)(tag & TYPED_FLOAT ? 2 : 1) << (tag & 3);
    return width <= 8 && (width > 1) == ((tag & TYPED_LITTLE_ENDIAN) != 0) ? width : 0;
}

static bool put_element(struct json_cbor *c, struct buf *out) {
    size_t width = element_width(c->array_tag), unused = (64 - 8 * width) % 64;
    uint64_t bits = 0;
    memcpy(&bits, take(c, width).ptr, width);
    if (c->array_tag == TYPED_BFLOAT16) return put_float(out, bits << 16, sizeof(float));
    if (c->array_tag & TYPED_FLOAT) return put_float(out, bits, width);
    if (c->array_tag & TYPED_SIGNED)
        json_put_integer(out, (int64_t)(bits << unused) >> unused);
    else
        json_put_unsigned(out, bits);
    return true;
}

static bool put_scalar(struct json_cbor *c, const struct head *h, struct buf *out) {
    if (h->major == UNSIGNED)
        json_put_unsigned(out, h->number);
    else if (h->major == NEGATIVE && h->number <= INT64_MAX)
        json_put_integer(out, -1 - (int64_t)h->number);
    else if (h->major == TEXT && h->number <= c->rest.len &&
             json_is_utf8((struct slice){c->rest.ptr, h->number}))
        json_put_string(out, take(c, h->number));
    else if (h->major == SIMPLE && h->minor >= IS_FALSE && h->minor <= IS_NULL)
        json_put_tag(out, h->minor == IS_NULL ? TAG_NULL : h->minor == IS_TRUE ? TAG_TRUE : TAG_FALSE);
    else
        return h->major == SIMPLE && h->minor >= TWO_BYTES &&
               put_float(out, h->number, (size_t)1 << (h->minor - ONE_BYTE));
    return true;
}

static bool open_container(struct json_cbor *c, struct head h) {
    if (h.major == TAGGED) {
        c->array_tag = h.number;
        size_t width = element_width(c->array_tag);
        if (width == 0 || !read_head(c, &h) || h.major != BYTES || h.number > c->rest.len || h.number % width)
            return false;
        h.number /= width;
    }
    if (!json_builder_open(c->builder, h.major == MAP)) return false;
    json_builder_top(c->builder)->tally = h.number;
    return true;
}

static bool read_item(struct json_cbor *c) {
    struct json_builder *b = c->builder;
    struct head h;
    if (b->depth && json_builder_top(b)->tally-- == 0) {
        c->array_tag = 0;
        json_builder_close(b);
        return true;
    }
    if (c->array_tag) {
        if (!put_element(c, b->out)) return false;
    } else {
        if (json_builder_top(b)->object &&
            !(read_head(c, &h) && h.major == TEXT && put_scalar(c, &h, b->out)))
            return false;
        if (!read_head(c, &h)) return false;
        if (h.major >= ARRAY && h.major <= TAGGED) return open_container(c, h);
        if (!put_scalar(c, &h, b->out)) return false;
    }
    json_builder_add(b);
    return true;
}

bool json_cbor_step(struct json_cbor *c, size_t bytes) {
    for (size_t before = c->rest.len; !c->builder->complete && before - c->rest.len <= bytes;)
        if (!read_item(c)) return false;
    return !c->builder->complete || c->rest.len == 0;
}
