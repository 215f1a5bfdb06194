/* Writes the encoding of encoding.h in one pass, without recursion. Each function takes the position of its
 * token and returns the position behind it, or NULL after an error. */
#include "server/types/json/parser.h"
#include "common/base/unicode.h"
#include "server/types/json/precision.h"
#include <math.h>

#define EOF_IN(what)     "EOF while parsing " what
#define EXACT_DIGITS_MAX 19 /* always fit into 64 bits */
#define EXPONENT_MAX     100000
#define ALWAYS_INLINE    inline __attribute__((always_inline))

static __attribute__((cold)) const char *fail(struct json_parser *p, const char *at, const char *error) {
    p->offset = (size_t)(at - p->text.ptr);
    p->error = error;
    return NULL;
}

static ALWAYS_INLINE const char *skip_space(const char *at, const char *end) {
    while (at < end && unlikely((uint8_t)*at <= ' ') &&
           (*at == ' ' || *at == '\n' || *at == '\t' || *at == '\r'))
        at++;
    return at;
}

static bool is_digit(char c) {
    return c >= '0' && c <= '9';
}

/* --- strings --- */

static const char *parse_hex(struct json_parser *p, const char *at, const char *end, uint32_t *code) {
    if (end - at < 4) return fail(p, end, EOF_IN("a string"));
    *code = 0;
    for (int i = 0; i < 4; i++) {
        int letter = at[i] | 0x20;
        if (!is_digit(at[i]) && (letter < 'a' || letter > 'f')) return fail(p, at + 3, "invalid escape");
        *code = *code << 4 | (uint32_t)(is_digit(at[i]) ? at[i] - '0' : letter - 'a' + 10);
    }
    return at + 4;
}

/* Begins behind the backslash. */
static const char *parse_escape(struct json_parser *p, const char *at, const char *end, uint32_t *code) {
    static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
    if (at == end) return fail(p, at, EOF_IN("a string"));
    if (*at != 'u') {
        const char *letter = memchr(letters, *at, sizeof(letters) - 1);
        if (letter == NULL) return fail(p, at, "invalid escape");
        *code = (uint8_t)meanings[letter - letters];
        return at + 1;
    }
    at = parse_hex(p, at + 1, end, code);
    if (at == NULL || *code < 0xd800 || *code > 0xdfff) return at;
    uint32_t low = 0;
    if (*code < 0xdc00) {
        if (end - at < 2 || at[0] != '\\' || at[1] != 'u') return fail(p, at, "unexpected end of hex escape");
        at = parse_hex(p, at + 2, end, &low);
        if (at == NULL) return NULL;
    }
    if (low < 0xdc00 || low > 0xdfff) return fail(p, at - 1, "lone leading surrogate in hex escape");
    *code = 0x10000 + ((*code - 0xd800) << 10) + (low - 0xdc00);
    return at;
}

static const char *parse_any_string(struct json_parser *p, struct buf *out, const char *at, const char *end) {
    size_t start = out->len;
    enum json_tag tag = TAG_STRING;
    json_put_tag(out, tag);
    for (;;) {
        struct slice run = {at, json_plain_prefix((struct slice){at, (size_t)(end - at)})};
        if (!json_is_utf8(run)) return fail(p, at, JSON_ERR_UTF8);
        buf_append_slice(out, run);
        at += run.len;
        if (at == end) return fail(p, at, EOF_IN("a string"));
        if (*at == '"') break;
        if (*at != '\\')
            return fail(p, at, "control character (\\u0000-\\u001F) found while parsing a string");
        uint32_t code = 0;
        at = parse_escape(p, at + 1, end, &code);
        if (at == NULL) return NULL;
        if (code < 0x80 && json_needs_escape((uint8_t)code)) tag = TAG_ESCAPED_STRING;
        unicode_append(out, code);
    }
    json_set_header(out, start, 1, tag, 0);
    return at + 1;
}

/* Begins behind the quote. A short string of plain ASCII is copied while its end is searched. */
static ALWAYS_INLINE const char *parse_string(struct json_parser *p, struct buf *out, const char *at,
                                              const char *end) {
    buf_reserve(out, 1 + TAG_SMALL_INT);
    uint8_t *to = json_bytes(out) + out->len;
    uint64_t word;
    for (size_t len = 0; len < TAG_SMALL_INT && len + sizeof(word) <= (size_t)(end - at);
         len += sizeof(word)) {
        memcpy(&word, at + len, sizeof(word));
        memcpy(to + 1 + len, &word, sizeof(word));
        uint64_t stops = json_escape_mask(word) | (word & JSON_EACH_BYTE(0x80));
        if (stops == 0) continue;
        len += (size_t)__builtin_ctzll(stops) / 8;
        if (at[len] != '"') break;
        *to = (uint8_t)len;
        out->len += 1 + len;
        return at + len + 1;
    }
    return parse_any_string(p, out, at, end);
}

/* --- numbers --- */

/* Appends at least one digit to *number, which may wrap around. */
static ALWAYS_INLINE const char *parse_digits(struct json_parser *p, const char *at, const char *end,
                                              uint64_t *number) {
    if (at == end) return fail(p, at, EOF_IN("a value"));
    if (!is_digit(*at)) return fail(p, at, "invalid number");
    uint64_t sum = *number;
    for (uint64_t word; end - at >= 8; at += 8) { /* eight at once: first pairs, then fours, then all */
        memcpy(&word, at, sizeof(word));
        word ^= JSON_EACH_BYTE('0');
        if ((word | (word + JSON_EACH_BYTE(6))) & JSON_EACH_BYTE(0xf0)) break;
        word = (word * 10 + (word >> 8)) & 0x00ff00ff00ff00ff;
        word = (word * 100 + (word >> 16)) & 0x0000ffff0000ffff;
        sum = sum * 100000000 + (uint32_t)(word * 10000 + (word >> 32));
    }
    for (; at < end && is_digit(*at); at++)
        sum = sum * 10 + (uint64_t)(*at - '0');
    *number = sum;
    return at;
}

/* Whether the digits, with perhaps a point among them, are few enough to be summed up exactly. */
static bool is_exact(const char *at, const char *end) {
    while (end - at > EXACT_DIGITS_MAX && (*at == '0' || *at == '.'))
        at++;
    return end - at <= EXACT_DIGITS_MAX;
}

static bool put_long_number(struct buf *out, struct slice text) {
    uint64_t integer;
    double number;
    bool in_range;
    if (num_parse_uint64(text.ptr, text.len, &integer)) {
        json_put_unsigned(out, integer);
        return true;
    }
    if (!num_parse_strtod(text.ptr, text.len, &number, &in_range) || isinf(number)) return false;
    json_put_double(out, number);
    return true;
}

static const char *parse_number(struct json_parser *p, struct buf *out, const char *start, const char *end) {
    bool negative = *start == '-';
    uint64_t digits = 0, power = 0;
    const char *first = start + negative, *point = parse_digits(p, first, end, &digits), *at = point;
    if (at == NULL) return NULL;
    if (*first == '0' && at - first > 1) return fail(p, first + 1, "invalid number");
    if (at < end && *at == '.') at = parse_digits(p, at + 1, end, &digits);
    if (at == NULL) return NULL;
    int64_t exponent = at > point ? point + 1 - at : 0;
    bool exact = exponent > -EXPONENT_MAX && is_exact(first, at), in_range = true;
    if (at < end && (*at | 0x20) == 'e') {
        first = at + 1 + (end - at > 1 && (at[1] == '-' || at[1] == '+'));
        at = parse_digits(p, first, end, &power);
        if (at == NULL) return NULL;
        exact = exact && is_exact(first, at) && power < EXPONENT_MAX;
        if (exact) exponent += first[-1] == '-' ? -(int64_t)power : (int64_t)power;
    }
    if (!exact)
        in_range = put_long_number(out, (struct slice){start, (size_t)(at - start)});
    else if (at == point && !negative)
        json_put_unsigned(out, digits);
    else if (at == point && digits - 1 <= INT64_MAX) /* -0 is a float */
        json_put_integer(out, (int64_t)(0 - digits));
    else
        in_range = json_put_decimal(out, (struct num_decimal){digits, (int)exponent}, negative);
    return in_range ? at : fail(p, at - 1, "number out of range");
}

/* Rounds the number that was just parsed, if its array has had only numbers so far. The frame counts those.
 */
static const char *apply_precision(struct json_parser *p, const char *at) {
    struct json_builder *b = p->builder;
    struct json_frame *f = json_builder_top(b);
    if (b->depth == 0 || f->object || f->tally != f->count + (f->large ? f->large->count : 0)) return at;
    double number = json_get_double(json_bytes(b->out) + f->item);
    if (!json_precision_round(p->precision, &number)) return fail(p, at, p->precision->range_error);
    b->out->len = f->item;
    json_put_double(b->out, number);
    f->tally++;
    return at;
}

/* --- structure --- */

static ALWAYS_INLINE const char *parse_word(struct json_parser *p, const char *at, const char *end,
                                            struct slice word, enum json_tag tag) {
    if ((size_t)(end - at) >= word.len && memcmp(at, word.ptr, word.len) == 0) {
        json_put_tag(p->builder->out, tag);
        return at + word.len;
    }
    for (const char *expected = word.ptr; at < end && *at == *expected; expected++)
        at++;
    return fail(p, at, at == end ? EOF_IN("a value") : "expected ident");
}

static ALWAYS_INLINE const char *parse_scalar(struct json_parser *p, struct buf *out, const char *at,
                                              const char *end) {
    if (*at == '"') return parse_string(p, out, at + 1, end);
    if (is_digit(*at) | (*at == '-')) {
        at = parse_number(p, out, at, end);
        return at && p->precision ? apply_precision(p, at) : at;
    }
    if (*at == 't') return parse_word(p, at, end, SLICE("true"), TAG_TRUE);
    if (*at == 'f') return parse_word(p, at, end, SLICE("false"), TAG_FALSE);
    if (*at == 'n') return parse_word(p, at, end, SLICE("null"), TAG_NULL);
    bool ends_array = *at == ']' && p->builder->depth && !json_builder_top(p->builder)->object;
    return fail(p, at, ends_array ? "trailing comma" : "expected value");
}

/* A name and its colon. */
static ALWAYS_INLINE const char *parse_name(struct json_parser *p, struct buf *out, const char *at,
                                            const char *end) {
    if (at == end) return fail(p, at, EOF_IN("a value"));
    if (*at != '"') return fail(p, at, *at == '}' ? "trailing comma" : "key must be a string");
    at = parse_string(p, out, at + 1, end);
    if (at == NULL) return NULL;
    at = skip_space(at, end);
    if (at == end) return fail(p, at, EOF_IN("an object"));
    return *at == ':' ? skip_space(at + 1, end) : fail(p, at, "expected `:`");
}

/* Closing brackets, up to the next comma or the end of the text. */
static ALWAYS_INLINE const char *parse_separator(struct json_parser *p, struct json_builder *b,
                                                 const char *at, const char *end) {
    for (;; at++) {
        at = skip_space(at, end);
        if (b->complete) return at == end ? at : fail(p, at, "trailing characters");
        if (at < end && *at == ',') return at + 1;
        bool object = json_builder_top(b)->object;
        if (at == end) return fail(p, at, object ? EOF_IN("an object") : EOF_IN("a list"));
        if (*at != (object ? '}' : ']'))
            return fail(p, at, object ? "expected `,` or `}`" : "expected `,` or `]`");
        json_builder_close(b);
    }
}

/* Goes from the start of an item to the start of the next one, which may lie inside it. */
static ALWAYS_INLINE const char *parse_item(struct json_parser *p, struct json_builder *b, const char *at,
                                            const char *end) {
    struct buf *out = b->out;
    at = skip_space(at, end);
    if (json_builder_top(b)->object) at = parse_name(p, out, at, end);
    if (at == NULL) return NULL;
    if (at == end) return fail(p, at, EOF_IN("a value"));
    if (*at == '{' || *at == '[') {
        bool object = *at == '{';
        if (!json_builder_open(b, object)) return fail(p, at, "recursion limit exceeded");
        at = skip_space(at + 1, end);
        if (at < end && *at != (object ? '}' : ']')) return at;
    } else {
        at = parse_scalar(p, out, at, end);
        if (at == NULL) return NULL;
        json_builder_add(b);
    }
    return parse_separator(p, b, at, end);
}

bool json_parser_step(struct json_parser *p, size_t bytes) {
    if (p->text.len == 0) p->text = SLICE("");
    const char *start = p->text.ptr + p->offset, *at = start, *end = p->text.ptr + p->text.len;
    struct json_builder *b = p->builder;
    while (at && !b->complete && (size_t)(at - start) <= bytes)
        at = parse_item(p, b, at, end);
    if (at) p->offset = (size_t)(at - p->text.ptr);
    return at != NULL;
}

void json_parser_describe(const struct json_parser *p, struct buf *out) {
    if (!json_is_utf8(p->text)) {
        buf_append_str(out, JSON_ERR_UTF8);
        return;
    }
    size_t line = 1, column = 0;
    for (size_t i = 0; i <= p->offset && i < p->text.len; i++) {
        line += p->text.ptr[i] == '\n';
        column = p->text.ptr[i] == '\n' ? 0 : column + 1;
    }
    buf_printf(out, "%s at line %zu column %zu", p->error, line, column);
}
