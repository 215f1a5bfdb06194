/* ASCII is handled here, and everything else by utf8proc. */
#include "common/base/unicode.h"
#include <utf8proc.h>

#define FOLDED_MAX 3 /* characters for one, by Unicode's stability policy */
#define DOT_ABOVE  0x307

uint32_t unicode_next(struct slice *text) {
    uint8_t first = (uint8_t)text->ptr[0];
    utf8proc_int32_t character = first;
    utf8proc_ssize_t len = 1;
    if (first >= 0x80)
        len = utf8proc_iterate((const uint8_t *)text->ptr, (utf8proc_ssize_t)text->len, &character);
    if (len < 1) {
        len = 1;
        character = UNICODE_INVALID + first;
    }
    text->ptr += len;
    text->len -= (size_t)len;
    return (uint32_t)character;
}

size_t unicode_length(struct slice text) {
    size_t count = 0;
    for (; text.len; count++)
        unicode_next(&text);
    return count;
}

size_t unicode_encode(char out[4], uint32_t character) {
    if (character >= 0x80 && character < UNICODE_INVALID)
        return (size_t)utf8proc_encode_char((int32_t)character, (uint8_t *)out);
    out[0] = (char)character;
    return 1;
}

void unicode_append(struct buf *out, uint32_t character) {
    buf_reserve(out, 4);
    out->len += unicode_encode(out->ptr + out->len, character);
}

static uint32_t lower(uint32_t character) {
    if (character >= 'A' && character <= 'Z') return character + 'a' - 'A';
    if (character < 0x80 || character >= UNICODE_INVALID) return character;
    return (uint32_t)utf8proc_tolower((int32_t)character);
}

void unicode_append_lower(struct buf *out, struct slice text) {
    buf_reserve(out, text.len);
    while (text.len)
        unicode_append(out, lower(unicode_next(&text)));
}

/* The lower case of İ is i here, but i with a combining dot in most languages' libraries. Both fold to i. */
void unicode_append_folded(struct buf *out, struct slice text) {
    size_t start = out->len;
    buf_reserve(out, text.len);
    while (text.len) {
        utf8proc_int32_t folded[FOLDED_MAX] = {(int32_t)lower(unicode_next(&text))};
        if (folded[0] == DOT_ABOVE && out->len > start && out->ptr[out->len - 1] == 'i') continue;
        utf8proc_ssize_t count = 1;
        if (folded[0] >= 0x80 && folded[0] < UNICODE_INVALID)
            count = utf8proc_decompose_char(folded[0], folded, FOLDED_MAX, UTF8PROC_CASEFOLD, NULL);
        for (int i = 0; i < count && i < FOLDED_MAX; i++)
            unicode_append(out, (uint32_t)folded[i]);
    }
}
