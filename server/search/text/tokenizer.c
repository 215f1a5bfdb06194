/* A word ends at a separator that no backslash escapes. Most words are in lower-case ASCII already, and are
 * not copied. As in RediSearch, a line break is dropped like any control character, and separates nothing. */
#include "server/search/text/tokenizer.h"
#include "common/base/unicode.h"

/* The tab, the space and ASCII's punctuation, except for the underscore and the backslash. */
static const bool separators[256] = {
    ['\t'] = true, [' ' ... '/'] = true, [':' ... '@'] = true, ['['] = true,
    [']'] = true,  ['^'] = true,         ['`'] = true,         ['{' ... '~'] = true,
};

bool search_is_separator(char c) {
    return separators[(uint8_t)c];
}

static struct slice fold(struct slice raw, struct buf *scratch) {
    buf_clear(scratch);
    unicode_append_lower(scratch, raw);
    size_t len = 0;
    bool escaped = false;
    for (size_t i = 0; i < scratch->len; i++) {
        uint8_t c = (uint8_t)scratch->ptr[i];
        escaped = !escaped && c == '\\';
        if (!escaped && c >= ' ' && c != 0x7f) scratch->ptr[len++] = (char)c;
    }
    scratch->len = len;
    return buf_slice(scratch);
}

bool search_next_word(struct slice *text, struct buf *scratch, struct search_word *word) {
    while (text->len) {
        size_t start = 0;
        while (start < text->len && search_is_separator(text->ptr[start]))
            start++;
        size_t end = start;
        bool is_folded = true;
        for (; end < text->len && !search_is_separator(text->ptr[end]); end++) {
            char c = text->ptr[end];
            is_folded &= (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
            if (c == '\\' && end + 1 < text->len) end++;
        }
        word->raw = (struct slice){text->ptr + start, end - start};
        word->folded = is_folded ? word->raw : fold(word->raw, scratch);
        *text = (struct slice){text->ptr + end, text->len - end};
        if (word->folded.len) return true;
    }
    return false;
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
