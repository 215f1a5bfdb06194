/* A word ends at a break, or at ASCII punctuation or a blank that no backslash escapes. Most words are in
 * lower-case ASCII already, and are not copied. */
#include "server/search/text/tokenizer.h"
#include "common/base/unicode.h"
#include "server/search/text/chinese.h"
#include <utf8proc.h>

#define COMPOSED_BYTES_MAX 256 /* sorting the accents of one letter takes quadratic time */
#define BREAK_BYTES_MAX    3
#define APOSTROPHE_BYTES   3

/* The tab, the space and ASCII's punctuation, except for the underscore and the backslash. */
static const bool separators[256] = {
    ['\t'] = true, [' ' ... '/'] = true, [':' ... '@'] = true, ['['] = true,
    [']'] = true,  ['^'] = true,         ['`'] = true,         ['{' ... '~'] = true,
};

/* Listed here, so that all servers split alike whatever their version of Unicode. */
static bool is_break(uint32_t character) {
    switch (character) {
    case '\n' ... '\r': /* line breaks */
    case 0x85:
    case 0x2028 ... 0x2029:
    case 0xa0: /* spaces, also those without width */
    case 0x1680:
    case 0x2000 ... 0x200b:
    case 0x202f:
    case 0x205f:
    case 0x3000:
    case 0xfeff:
    case 0xab: /* the property Quotation_Mark */
    case 0xbb:
    case 0x2018 ... 0x201f:
    case 0x2039 ... 0x203a:
    case 0x2e42:
    case 0x300c ... 0x300f:
    case 0x301d ... 0x301f:
    case 0xfe41 ... 0xfe44:
    case 0xa1: /* inverted marks, dashes, the bullet and the ellipsis */
    case 0xbf:
    case 0x2010 ... 0x2015:
    case 0x2022:
    case 0x2025 ... 0x2026:
    case 0x203c ... 0x203d:
    case 0x2047 ... 0x2049:
    case 0xa9: /* signs of copyrights and trademarks */
    case 0xae:
    case 0x2117:
    case 0x2120:
    case 0x2122:
    case 0x589:
    case 0x60c: /* Arabic and Indic punctuation */
    case 0x61b:
    case 0x61f:
    case 0x6d4:
    case 0x964 ... 0x965:
    case 0x3001 ... 0x3002: /* East Asian punctuation and brackets */
    case 0x3008 ... 0x300b:
    case 0x3010 ... 0x3011:
    case 0x3014 ... 0x301b:
    case 0x30fb:
    case 0xff01 ... 0xff02:
    case 0xff07 ... 0xff09:
    case 0xff0c:
    case 0xff0e:
    case 0xff1a ... 0xff1b:
    case 0xff1f:
    case 0xff3b:
    case 0xff3d:
    case 0xff61 ... 0xff64: return true;
    default: return false;
    }
}

/* The bytes of the break that begins at `at`, or 0. */
static inline size_t break_bytes(struct slice text, size_t at) {
    static const bool may_begin[256] = {['\n' ... '\r'] = true, [0xc2] = true, [0xd6] = true,
                                        [0xd8] = true,          [0xdb] = true, [0xe0 ... 0xe3] = true,
                                        [0xef] = true};
    if (!may_begin[(uint8_t)text.ptr[at]]) return 0;
    struct slice rest = {text.ptr + at, text.len - at};
    return is_break(unicode_next(&rest)) ? text.len - at - rest.len : 0;
}

static bool is_emoji(uint32_t c) {
    return (c >= 0x231a && c <= 0x231b) || (c >= 0x23e9 && c <= 0x23fa) || (c >= 0x2600 && c <= 0x2668) ||
           (c >= 0x2670 && c <= 0x27bf) || (c >= 0x2b05 && c <= 0x2b55) || (c >= 0x1f000 && c <= 0x1faff);
}

/* The joiner, the variation selectors, and the tags of flags. */
static bool continues_emoji(uint32_t c) {
    return c == 0x200d || c == 0xfe0e || c == 0xfe0f || (c >= 0xe0020 && c <= 0xe007f);
}

/* The bytes of the run of emoji that begins at `at`, or 0. It is a word of its own. */
static inline size_t emoji_bytes(struct slice text, size_t at) {
    if ((uint8_t)text.ptr[at] != 0xe2 && (uint8_t)text.ptr[at] != 0xf0) return 0;
    size_t bytes = 0;
    for (struct slice rest = {text.ptr + at, text.len - at}; rest.len; bytes = text.len - at - rest.len) {
        uint32_t c = unicode_next(&rest);
        if (!is_emoji(c) && !(bytes && continues_emoji(c))) break;
    }
    return bytes;
}

static inline size_t separator_bytes(struct slice text, size_t at) {
    return separators[(uint8_t)text.ptr[at]] ? 1 : break_bytes(text, at);
}

bool search_is_in_separator(struct slice text, size_t at) {
    for (size_t back = 0; back <= at && back < BREAK_BYTES_MAX; back++)
        if (separator_bytes(text, at - back) > back) return true;
    return false;
}

/* Whether a curly apostrophe begins at `at`, and is followed by a character other than an emoji. */
static bool is_apostrophe(struct slice text, size_t at) {
    return at + APOSTROPHE_BYTES < text.len &&
           (!memcmp(text.ptr + at, "’", APOSTROPHE_BYTES) || !memcmp(text.ptr + at, "‘", APOSTROPHE_BYTES)) &&
           !emoji_bytes(text, at + APOSTROPHE_BYTES);
}

bool search_is_compound(struct slice text) {
    for (size_t at = 1; at < text.len; at++)
        if (is_apostrophe(text, at)) return true;
    return false;
}

bool search_split_at_break(struct slice *text, bool keeps_compounds, struct slice *piece) {
    for (size_t at = 0; at < text->len; at++) {
        size_t bytes = break_bytes(*text, at), emoji = emoji_bytes(*text, at);
        if (!bytes && !emoji) continue;
        if (emoji == text->len) break;
        if (at == 0) at = emoji;
        if (keeps_compounds && bytes && at && is_apostrophe(*text, at) && !break_bytes(*text, at + bytes))
            continue;
        *piece = (struct slice){text->ptr, at};
        *text = (struct slice){text->ptr + at + bytes, text->len - at - bytes};
        return true;
    }
    *piece = *text;
    return false;
}

/* By the first byte: Latin, Greek, Cyrillic and Chinese letters are composed already. */
static bool may_compose(uint8_t byte) {
    return byte == 0xcc || byte == 0xcd || (byte >= 0xd6 && byte <= 0xe3) || byte == 0xef;
}

/* Brings the bytes from `start` on into Unicode's form NFC, if they are valid. */
static void compose(struct buf *text, size_t start) {
    size_t at = start;
    while (at < text->len && !may_compose((uint8_t)text->ptr[at]))
        at++;
    if (at == text->len || text->len - start > COMPOSED_BYTES_MAX) return;
    enum { CAPACITY = 2 * COMPOSED_BYTES_MAX };
    const utf8proc_option_t form = UTF8PROC_STABLE | UTF8PROC_COMPOSE;
    utf8proc_int32_t characters[CAPACITY];
    utf8proc_ssize_t count =
        utf8proc_decompose((const uint8_t *)text->ptr + start, (utf8proc_ssize_t)(text->len - start),
                           characters, CAPACITY, form);
    if (count <= 0 || count > CAPACITY) return;
    count = utf8proc_normalize_utf32(characters, count, form);
    text->len = start;
    for (utf8proc_ssize_t i = 0; i < count; i++)
        unicode_append(text, (uint32_t)characters[i]);
}

/* The soft hyphen, the word joiner, the marks of direction and the variation selectors of emoji. */
static bool is_invisible(uint32_t c) {
    return c == 0xad || c == 0x2060 || c == 0x61c || c == 0x200e || c == 0x200f ||
           (c >= 0x202a && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069) || c == 0xfe0e || c == 0xfe0f;
}

static void drop_invisible(struct buf *text, size_t start) {
    size_t len = start;
    for (size_t at = start; at < text->len;) {
        uint8_t byte = (uint8_t)text->ptr[at];
        struct slice rest = {text->ptr + at, text->len - at};
        if ((byte == 0xc2 || byte == 0xd8 || byte == 0xe2 || byte == 0xef) &&
            is_invisible(unicode_next(&rest)))
            at = text->len - rest.len;
        else
            text->ptr[len++] = text->ptr[at++];
    }
    text->len = len;
}

void search_word_fold(struct buf *out, struct slice word) {
    size_t start = out->len;
    unicode_append_folded(out, word);
    drop_invisible(out, start);
    compose(out, start);
}

static struct slice normalize(struct slice raw, void (*append)(struct buf *, struct slice),
                              struct buf *scratch) {
    buf_clear(scratch);
    append(scratch, raw);
    size_t len = 0;
    bool escaped = false;
    for (size_t i = 0; i < scratch->len; i++) {
        uint8_t c = (uint8_t)scratch->ptr[i];
        escaped = !escaped && c == '\\';
        if (!escaped && c >= ' ' && c != 0x7f) scratch->ptr[len++] = (char)c;
    }
    scratch->len = len;
    drop_invisible(scratch, 0);
    compose(scratch, 0);
    return buf_slice(scratch);
}

struct slice search_word_spelling(struct slice raw, struct buf *scratch) {
    return normalize(raw, unicode_append_lower, scratch);
}

enum splitting { PLAIN, KEEPS_COMPOUNDS, CHINESE };

static inline bool next_word(struct slice *text, enum splitting splitting, struct buf *scratch,
                             struct search_word *word) {
    while (text->len) {
        size_t start = 0;
        for (size_t bytes; start < text->len && (bytes = separator_bytes(*text, start));)
            start += bytes;
        size_t end = start;
        bool is_folded = true;
        word->is_compound = false;
        for (; end < text->len; end++) {
            char c = text->ptr[end];
            if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9')) continue;
            if (separator_bytes(*text, end)) {
                if (splitting != KEEPS_COMPOUNDS || !is_apostrophe(*text, end) ||
                    separator_bytes(*text, end + APOSTROPHE_BYTES))
                    break;
                word->is_compound = true;
            }
            is_folded = false;
            size_t emoji = emoji_bytes(*text, end);
            if (emoji) {
                if (end == start) end += emoji;
                break;
            }
            if (splitting == CHINESE && search_chinese_is_at(*text, end)) {
                if (end == start)
                    end += search_chinese_word_bytes((struct slice){text->ptr + end, text->len - end});
                break;
            }
            if (c == '\\' && end + 1 < text->len && !break_bytes(*text, end + 1) &&
                !emoji_bytes(*text, end + 1))
                end++;
        }
        word->raw = (struct slice){text->ptr + start, end - start};
        word->folded = is_folded ? word->raw : normalize(word->raw, unicode_append_folded, scratch);
        if (splitting == CHINESE && !is_folded) search_chinese_simplify(scratch->ptr, scratch->len);
        *text = (struct slice){text->ptr + end, text->len - end};
        if (word->folded.len) return true;
    }
    return false;
}

bool search_next_word(struct slice *text, struct buf *scratch, struct search_word *word) {
    return next_word(text, PLAIN, scratch, word);
}

bool search_next_word_or_compound(struct slice *text, struct buf *scratch, struct search_word *word) {
    return next_word(text, KEEPS_COMPOUNDS, scratch, word);
}

bool search_next_chinese_word(struct slice *text, struct buf *scratch, struct search_word *word) {
    return next_word(text, CHINESE, scratch, word);
}

static bool is_space(char c) {
    return c == ' ' || (c >= '\t' && c <= '\r');
}

bool search_next_tag(struct slice *text, char separator, struct slice *tag) {
    if (text->ptr == NULL) return false;
    const char *start = text->ptr, *text_end = start + text->len, *end = memchr(start, separator, text->len);
    *text = end ? (struct slice){end + 1, (size_t)(text_end - end - 1)} : (struct slice){0};
    if (end == NULL) end = text_end;
    while (start < end && is_space(*start))
        start++;
    while (start < end && is_space(end[-1]))
        end--;
    *tag = (struct slice){start, (size_t)(end - start)};
    return true;
}
