/* Reads and writes the flat values of encoding.h. Numbers are little-endian, as the supported processors are.
 */
#include "server/types/json/encoding.h"
#include <float.h>
#include <math.h>

const uint8_t json_fixed_sizes[256] = {
    [TAG_SMALL_INT... TAG_INT - 1] = 1,
    [TAG_INT] = 2,
    3,
    4,
    5,
    6,
    7,
    8,
    9,
    [TAG_UINT64] = 9,
    [TAG_DECIMAL16... TAG_DECIMAL32 - 1] = 3,
    [TAG_DECIMAL32... TAG_FLOAT32] = 5,
    [TAG_FLOAT64] = 9,
    [TAG_NULL... TAG_TRUE] = 1,
    [TAG_LARGE_STRING... TAG_LARGE_OBJECT] = JSON_LARGE_BYTES,
};

/* --- reading --- */

int64_t json_get_integer(const uint8_t *value) {
    if (*value < TAG_INT) return *value - TAG_SMALL_INT;
    size_t last = json_fixed_sizes[*value] - 1U;
    uint64_t bits = value[last] & 128 ? UINT64_MAX : 0;
    for (size_t i = last; i > 0; i--)
        bits = bits << 8 | value[i];
    return (int64_t)bits;
}

/* The lowest bit of the digits is the sign. */
static struct num_decimal stored_decimal(const uint8_t *value, bool *negative) {
    uint32_t bits = value[1] | (uint32_t)value[2] << 8;
    bool wide = *value >= TAG_DECIMAL32;
    if (wide) memcpy(&bits, value + 1, sizeof(bits));
    *negative = bits & 1;
    return (struct num_decimal){bits >> 1, (wide ? TAG_DECIMAL32 : TAG_DECIMAL16) - *value};
}

double json_get_double(const uint8_t *value) {
    if (*value == TAG_FLOAT32) {
        float number;
        memcpy(&number, value + 1, sizeof(number));
        return number;
    }
    if (*value == TAG_FLOAT64) {
        double number;
        memcpy(&number, value + 1, sizeof(number));
        return number;
    }
    if (*value < TAG_UINT64) return (double)json_get_integer(value);
    if (*value == TAG_UINT64) return (double)(uint64_t)json_get_integer(value);
    bool negative;
    double magnitude = num_from_decimal(stored_decimal(value, &negative));
    return magnitude * (1 - 2 * negative); /* a branch on the sign could only be guessed */
}

struct num_decimal json_get_decimal(const uint8_t *value, bool *negative) {
    if (*value < TAG_FLOAT32) return stored_decimal(value, negative);
    double number = json_get_double(value);
    *negative = signbit(number);
    return num_to_decimal(fabs(number));
}

const uint8_t *json_items_find(struct json_items items, struct slice name, size_t *index) {
    for (size_t i = 0; i < items.count; i++) {
        struct slice found = json_flat_string(items.at);
        const uint8_t *value = (const uint8_t *)found.ptr + found.len;
        if (slice_eq_short(found, name)) {
            *index = i;
            return value;
        }
        items.at = json_skip(value);
    }
    return NULL;
}

/* --- strings --- */

size_t json_plain_prefix(struct slice s) {
    size_t i = 0;
    for (uint64_t word; i + sizeof(word) <= s.len; i += sizeof(word)) {
        memcpy(&word, s.ptr + i, sizeof(word));
        uint64_t mask = json_escape_mask(word);
        if (mask) return i + (size_t)__builtin_ctzll(mask) / 8;
    }
    while (i < s.len && !json_needs_escape((uint8_t)s.ptr[i]))
        i++;
    return i;
}

bool json_is_utf8(struct slice s) {
    static const uint32_t least[] = {0, 0x80, 0x800, 0x10000};
    for (size_t i = 0; i < s.len;) {
        uint64_t word = UINT64_MAX;
        if (i + sizeof(word) <= s.len) memcpy(&word, s.ptr + i, sizeof(word));
        if (!(word & JSON_EACH_BYTE(0x80))) {
            i += sizeof(word);
            continue;
        }
        uint32_t code = (uint8_t)s.ptr[i++];
        if (code < 0x80) continue;
        size_t more = 1U + (code >= 0xe0) + (code >= 0xf0);
        if (code < 0xc0 || code > 0xf4 || more > s.len - i) return false;
        code &= 0x3fU >> more;
        for (size_t end = i + more; i < end; i++) {
            if ((s.ptr[i] & 0xc0) != 0x80) return false;
            code = code << 6 | (s.ptr[i] & 0x3f);
        }
        if (code < least[more] || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff)) return false;
    }
    return true;
}

/* --- writing --- */

static void put_number(struct buf *out, int tag, uint64_t bits) {
    buf_reserve(out, 1 + sizeof(bits));
    uint8_t *at = json_bytes(out) + out->len;
    out->len += json_fixed_sizes[tag];
    *at = (uint8_t)tag;
    memcpy(at + 1, &bits, sizeof(bits));
}

void json_put_integer(struct buf *out, int64_t number) {
    bool small = number >= 0 && number < TAG_INT - TAG_SMALL_INT;
    put_number(out, small ? TAG_SMALL_INT + (int)number : TAG_INT + (63 - __builtin_clrsbll(number)) / 8,
               (uint64_t)number);
}

void json_put_unsigned(struct buf *out, uint64_t number) {
    if (number > INT64_MAX)
        put_number(out, TAG_UINT64, number);
    else
        json_put_integer(out, (int64_t)number);
}

static bool put_short_decimal(struct buf *out, struct num_decimal d, bool negative) {
    int places = -d.exponent;
    if (d.digits > INT32_MAX || places < 0 || places >= TAG_FLOAT32 - TAG_DECIMAL32) return false;
    bool narrow = d.digits <= INT16_MAX && places < TAG_DECIMAL32 - TAG_DECIMAL16;
    put_number(out, (narrow ? TAG_DECIMAL16 : TAG_DECIMAL32) + places, d.digits << 1 | negative);
    return true;
}

static void put_binary(struct buf *out, double number) {
    float narrow = fabs(number) <= FLT_MAX ? (float)number : 0;
    uint64_t bits = 0;
    if (narrow == number)
        memcpy(&bits, &narrow, sizeof(narrow));
    else
        memcpy(&bits, &number, sizeof(number));
    put_number(out, narrow == number ? TAG_FLOAT32 : TAG_FLOAT64, bits);
}

void json_put_double(struct buf *out, double number) {
    if (!put_short_decimal(out, num_to_decimal(fabs(number)), signbit(number))) put_binary(out, number);
}

bool json_put_decimal(struct buf *out, struct num_decimal d, bool negative) {
    if (d.digits == 0) d.exponent = 0;
    for (; d.exponent < 0 && d.digits % 10 == 0; d.exponent++)
        d.digits /= 10;
    if (put_short_decimal(out, d, negative)) return true;
    double magnitude = num_from_decimal(d);
    if (isinf(magnitude)) return false;
    put_binary(out, magnitude * (1 - 2 * negative));
    return true;
}

static uint8_t *put_varint(uint8_t *at, size_t number) {
    for (; number >= 128; number >>= 7)
        *at++ = (uint8_t)(number | 128);
    *at = (uint8_t)number;
    return at + 1;
}

static size_t make_header(uint8_t header[JSON_HEADER_MAX], enum json_tag tag, size_t size, size_t count) {
    bool is_short = tag == TAG_STRING && size < TAG_SMALL_INT;
    header[0] = is_short ? (uint8_t)size : (uint8_t)tag;
    if (is_short) return 1;
    uint8_t *end = put_varint(header + 1, size);
    return (size_t)((tag >= TAG_ARRAY ? put_varint(end, count) : end) - header);
}

void json_put_string(struct buf *out, struct slice s) {
    buf_reserve(out, JSON_HEADER_MAX + s.len);
    enum json_tag tag = json_plain_prefix(s) == s.len ? TAG_STRING : TAG_ESCAPED_STRING;
    out->len += make_header(json_bytes(out) + out->len, tag, s.len, 0);
    buf_append_slice(out, s);
}

void json_put_empty(struct buf *out, enum json_tag container) {
    buf_reserve(out, JSON_HEADER_MAX);
    out->len += make_header(json_bytes(out) + out->len, container, 0, 0);
}

void json_splice(struct buf *b, size_t offset, size_t removed, const void *bytes, size_t added) {
    if (added > removed) buf_reserve(b, added - removed);
    if (added != removed)
        memmove(b->ptr + offset + added, b->ptr + offset + removed, b->len - offset - removed);
    if (added) memcpy(b->ptr + offset, bytes, added);
    b->len += added - removed;
}

void json_set_header(struct buf *b, size_t offset, size_t old_size, enum json_tag tag, size_t count) {
    uint8_t header[JSON_HEADER_MAX];
    json_splice(b, offset, old_size, header, make_header(header, tag, b->len - offset - old_size, count));
}
