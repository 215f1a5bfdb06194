/* How a JSON value is encoded in memory: a tag byte and a body. The encoding never leaves the process.
 *
 *      short string    the tag is its length │ bytes that need no escape in JSON text
 *      small integer   the tag alone
 *      decimal         the tag tells the decimal places │ digits, as an integer of 2 or 4 bytes
 *      other number    tag │ 1 to 8 bytes
 *      string          tag │ size │ bytes
 *      array           tag │ size │ count │ values                 sizes and counts are varints
 *      object          tag │ size │ count │ name, value, …         a name is a string
 *      large value     tag │ pointer to a node (node.h)
 *
 * All but the last are flat. A flat value holds no large one, so it is copied and dropped as plain bytes.
 * Decimals are parsed and printed without floating-point arithmetic. A component of an embedding takes five
 * bytes, whether it was written with the digits of a float or with those of a float converted to a double. */
#ifndef TORC_JSON_ENCODING_H
#define TORC_JSON_ENCODING_H

#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/base/num.h"

/* The limits of a flat value. Those on counts bound the scan for an index or a name. */
#define JSON_FLAT_BYTES_MAX    4096
#define JSON_FLAT_ELEMENTS_MAX 1024
#define JSON_FLAT_MEMBERS_MAX  128

#define JSON_HEADER_MAX  11 /* a tag and two varints */
#define JSON_LARGE_BYTES (1 + sizeof(void *))

enum json_tag {
    TAG_SMALL_INT = 0x80,
    TAG_INT = 0xc0, /* plus its bytes, less one */
    TAG_UINT64 = TAG_INT + 8,
    TAG_DECIMAL16,
    TAG_DECIMAL32 = TAG_DECIMAL16 + 12,
    TAG_FLOAT32 = TAG_DECIMAL32 + 23,
    TAG_FLOAT64,
    TAG_NULL,
    TAG_FALSE,
    TAG_TRUE,
    TAG_STRING,
    TAG_ESCAPED_STRING, /* stored without escapes, but its text needs some */
    TAG_ARRAY,
    TAG_OBJECT,
    TAG_LARGE_STRING,
    TAG_LARGE_ARRAY,
    TAG_LARGE_OBJECT,
};

/* --- reading --- */

extern const uint8_t json_fixed_sizes[256]; /* by tag, from TAG_SMALL_INT on; 0: the size follows the tag */

static inline bool json_is_large(const uint8_t *value) {
    return *value >= TAG_LARGE_STRING;
}

static inline const uint8_t *json_get_varint(const uint8_t *at, size_t *out) {
    size_t number = *at & 127;
    for (unsigned shift = 7; *at++ & 128; shift += 7)
        number |= (size_t)(*at & 127) << shift;
    *out = number;
    return at;
}

/* The items of a flat array or object. */
struct json_items {
    const uint8_t *at, *end;
    size_t count;
};
static inline struct json_items json_flat_items(const uint8_t *container) {
    size_t size, count;
    const uint8_t *at = json_get_varint(json_get_varint(container + 1, &size), &count);
    return (struct json_items){at, at + size, count};
}

static inline struct slice json_flat_string(const uint8_t *value) {
    size_t len = *value;
    const uint8_t *at = likely(len < TAG_SMALL_INT) ? value + 1 : json_get_varint(value + 1, &len);
    return (struct slice){(const char *)at, len};
}

/* Returns the end of the value. */
static inline const uint8_t *json_skip(const uint8_t *value) {
    if (*value < TAG_SMALL_INT) return value + 1 + *value;
    if (json_fixed_sizes[*value]) return value + json_fixed_sizes[*value];
    if (*value >= TAG_ARRAY) return json_flat_items(value).end;
    struct slice s = json_flat_string(value);
    return (const uint8_t *)s.ptr + s.len;
}
static inline size_t json_size(const uint8_t *value) {
    return (size_t)(json_skip(value) - value);
}

static inline bool json_fits_flat(bool object, size_t item_bytes, size_t count) {
    return item_bytes <= JSON_FLAT_BYTES_MAX - JSON_HEADER_MAX &&
           count <= (object ? JSON_FLAT_MEMBERS_MAX : JSON_FLAT_ELEMENTS_MAX);
}

int64_t json_get_integer(const uint8_t *value); /* of TAG_UINT64, the bits */
double json_get_double(const uint8_t *value);   /* of any number */
/* The shortest digits of a float. */
struct num_decimal json_get_decimal(const uint8_t *value, bool *negative);
/* The value of the member with that name, or NULL. */
const uint8_t *json_items_find(struct json_items items, struct slice name, size_t *index);

/* --- strings --- */

#define JSON_EACH_BYTE(byte) (0x0101010101010101ULL * (byte))

static inline bool json_needs_escape(uint8_t c) {
    return c < ' ' || c == '"' || c == '\\';
}
/* The same for eight bytes: the lowest bit that is set lies in the first such byte. */
static inline uint64_t json_escape_mask(uint64_t word) {
    uint64_t control_or_quote = (word ^ JSON_EACH_BYTE(2)) - JSON_EACH_BYTE(0x21);
    uint64_t backslash = (word ^ JSON_EACH_BYTE('\\')) - JSON_EACH_BYTE(1);
    return (control_or_quote | backslash) & ~word & JSON_EACH_BYTE(0x80);
}
/* The number of bytes before the first that needs an escape. */
size_t json_plain_prefix(struct slice s);
bool json_is_utf8(struct slice s);
#define JSON_ERR_UTF8 "Couldn't parse as UTF-8 string"

/* --- writing: each appends a flat value --- */

static inline uint8_t *json_bytes(const struct buf *b) {
    return (uint8_t *)b->ptr;
}
static inline void json_put_tag(struct buf *out, unsigned tag) {
    buf_reserve(out, 1);
    json_bytes(out)[out->len++] = (uint8_t)tag;
}
void json_put_integer(struct buf *out, int64_t number);
void json_put_unsigned(struct buf *out, uint64_t number);
void json_put_double(struct buf *out, double number); /* finite */
/* False: it is too large for a double. */
bool json_put_decimal(struct buf *out, struct num_decimal d, bool negative);
void json_put_string(struct buf *out, struct slice s);
void json_put_empty(struct buf *out, enum json_tag container);

/* Replaces `removed` bytes at an offset by `added` others, which lie outside the buffer. */
void json_splice(struct buf *b, size_t offset, size_t removed, const void *bytes, size_t added);
/* Replaces the `old_size` bytes at `offset` by the header of a string or container, whose contents are the
 * rest of the buffer. */
void json_set_header(struct buf *b, size_t offset, size_t old_size, enum json_tag tag, size_t count);

#endif
