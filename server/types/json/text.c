/* Room for the longest possible text is reserved once for each flat value, so printing checks no bounds. */
#include "server/types/json/text.h"
#include <stdlib.h>

#define TEXT_PER_BYTE_MAX 6  /* as in \u0000, and in false with its comma */
#define COPY_BYTES        32 /* short runs are copied with this fixed size, which needs no call */

/* A float has no exponent if its point lies so many places behind the start of its digits. */
#define POINT_MIN (-4)
#define POINT_MAX 16

/* --- strings --- */

static const char short_escapes['\\' + 1] = {['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f',
                                             ['\r'] = 'r', ['"'] = '"',  ['\\'] = '\\'};

static char *print_escaped(char *out, struct slice s) {
    for (;;) {
        size_t plain = json_plain_prefix(s);
        out = mempcpy(out, s.ptr, plain);
        if (plain == s.len) return out;
        uint8_t c = (uint8_t)s.ptr[plain];
        *out++ = '\\';
        if (short_escapes[c]) {
            *out++ = short_escapes[c];
        } else {
            num_format_hex(mempcpy(out, "u00", 3), &c, 1);
            out += 5;
        }
        s = (struct slice){s.ptr + plain + 1, s.len - plain - 1};
    }
}

size_t json_escaped_length(struct slice s) {
    size_t length = s.len;
    for (size_t plain; (plain = json_plain_prefix(s)) < s.len;) {
        length += short_escapes[(uint8_t)s.ptr[plain]] ? 1 : 5;
        s = (struct slice){s.ptr + plain + 1, s.len - plain - 1};
    }
    return length;
}

void json_append_escaped(struct buf *out, struct slice s) {
    for (size_t at = 0; at < s.len; at += JSON_FLAT_BYTES_MAX) {
        struct slice part = {s.ptr + at, s.len - at < JSON_FLAT_BYTES_MAX ? s.len - at : JSON_FLAT_BYTES_MAX};
        buf_reserve(out, part.len * TEXT_PER_BYTE_MAX);
        out->len = (size_t)(print_escaped(out->ptr + out->len, part) - out->ptr);
    }
}

/* --- floats --- */

static char *print_with_point(char *out, uint64_t digits, int point) {
    size_t count = num_format_uint64(out + 1, digits);
    char carried = '.';
    for (int i = point; i > 0; i--) {
        char digit = out[i];
        out[i] = carried;
        carried = digit;
    }
    out[0] = carried;
    return out + count + (count > 1);
}

static char *print_float(char *out, const uint8_t *value) {
    bool negative;
    struct num_decimal d = json_get_decimal(value, &negative);
    int point = num_uint64_digits(d.digits) + d.exponent;
    *out = '-';
    out += negative;
    if (point < POINT_MIN || point > POINT_MAX) {
        out = print_with_point(out, d.digits, 1);
        *out++ = 'e';
        return out + num_format_int64(out, point - 1);
    }
    if (d.exponent >= 0)
        return mempcpy(out + num_format_uint64(out, d.digits * num_powers_of_ten[d.exponent]), ".0", 2);
    if (point > 0) return print_with_point(out, d.digits, point);
    memcpy(out, "0.00000", 8);
    out += 2 - point;
    return out + num_format_uint64(out, d.digits);
}

static int float_length(const uint8_t *value) {
    bool negative;
    struct num_decimal d = json_get_decimal(value, &negative);
    int count = num_uint64_digits(d.digits), point = count + d.exponent;
    if (point < POINT_MIN || point > POINT_MAX)
        return negative + count + (count > 1) + 1 + (point < 0) + num_uint64_digits((uint64_t)abs(point - 1));
    if (d.exponent >= 0) return negative + point + 2;
    return negative + count + (point > 0 ? 1 : 2 - point);
}

/* --- values --- */

static char *print_scalar(char *out, const uint8_t *value) {
    if (*value < TAG_UINT64) return out + num_format_int64(out, json_get_integer(value));
    switch (*value) {
    case TAG_UINT64: return out + num_format_uint64(out, (uint64_t)json_get_integer(value));
    case TAG_NULL: return mempcpy(out, "null", 4);
    case TAG_FALSE: return mempcpy(out, "false", 5);
    case TAG_TRUE: return mempcpy(out, "true", 4);
    default: return print_float(out, value);
    }
}

/* Prints a separator behind each name and value. Bytes up to `readable` may be read. */
static char *print_items(char *out, const uint8_t *at, const uint8_t *end, bool named,
                         const uint8_t *readable) {
    int separator = ',', toggle = named ? ',' ^ ':' : 0;
    while (at < end) {
        size_t tag = *at;
        if (tag < TAG_SMALL_INT || tag == TAG_STRING) {
            struct slice s = json_flat_string(at);
            *out = '"';
            if (tag <= COPY_BYTES && readable - at > COPY_BYTES)
                memcpy(out + 1, s.ptr, COPY_BYTES);
            else
                memcpy(out + 1, s.ptr, s.len);
            out += s.len + 2;
            out[-1] = '"';
            at = (const uint8_t *)s.ptr + s.len;
        } else if (tag < TAG_STRING) {
            out = print_scalar(out, at);
            at += json_fixed_sizes[tag];
        } else if (tag == TAG_ESCAPED_STRING) {
            *out = '"';
            out = print_escaped(out + 1, json_flat_string(at));
            *out++ = '"';
            at = json_skip(at);
        } else {
            struct json_items items = json_flat_items(at);
            *out = tag == TAG_OBJECT ? '{' : '[';
            out = print_items(out + 1, items.at, items.end, tag == TAG_OBJECT, readable) - (items.count > 0);
            *out++ = tag == TAG_OBJECT ? '}' : ']';
            at = items.end;
        }
        separator ^= toggle;
        *out++ = (char)separator;
    }
    return out;
}

void json_append_flat(struct buf *out, const uint8_t *value) {
    size_t size = json_size(value);
    buf_reserve(out, (size <= JSON_FLAT_BYTES_MAX ? size * TEXT_PER_BYTE_MAX : json_flat_text_length(value)) +
                         COPY_BYTES);
    out->len =
        (size_t)(print_items(out->ptr + out->len, value, value + size, false, value + size) - 1 - out->ptr);
}

void json_append_items(struct buf *out, const uint8_t *at, const uint8_t *end, bool named) {
    buf_reserve(out, (size_t)(end - at) * TEXT_PER_BYTE_MAX + COPY_BYTES);
    out->len = (size_t)(print_items(out->ptr + out->len, at, end, named, end) - out->ptr);
}

size_t json_flat_text_length(const uint8_t *value) {
    if (*value < TAG_SMALL_INT || *value == TAG_STRING) return json_flat_string(value).len + 2;
    if (*value <= TAG_UINT64) {
        int64_t number = json_get_integer(value);
        bool negative = number < 0 && *value != TAG_UINT64;
        return negative + (size_t)num_uint64_digits(negative ? 0 - (uint64_t)number : (uint64_t)number);
    }
    if (*value <= TAG_FLOAT64) return (size_t)float_length(value);
    if (*value <= TAG_TRUE) return *value == TAG_FALSE ? 5 : 4;
    if (*value == TAG_ESCAPED_STRING) return json_escaped_length(json_flat_string(value)) + 2;
    struct json_items items = json_flat_items(value);
    size_t length = items.count ? 1 : 2;
    for (; items.at < items.end; items.at = json_skip(items.at))
        length += json_flat_text_length(items.at) + 1;
    return length;
}
