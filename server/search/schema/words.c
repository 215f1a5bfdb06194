/* See words.h. */
#include "server/search/schema/words.h"
#include "common/base/num.h"

void search_words_put(struct buf *list, struct slice word) {
    char digits[NUM_INT64_CHARS_MAX];
    buf_append(list, digits, num_format_uint64(digits, word.len));
    buf_append_char(list, ':');
    buf_append_slice(list, word);
}

bool search_words_take_number(struct slice *list, uint64_t *number) {
    size_t len = 0;
    while (len < list->len && list->ptr[len] >= '0' && list->ptr[len] <= '9')
        len++;
    if (len == 0 || !num_parse_uint64(list->ptr, len, number)) return false;
    *list = (struct slice){list->ptr + len, list->len - len};
    return true;
}

bool search_words_take(struct slice *list, struct slice *word) {
    uint64_t len;
    if (!search_words_take_number(list, &len) || len >= list->len || list->ptr[0] != ':') return false;
    *word = (struct slice){list->ptr + 1, len};
    *list = (struct slice){word->ptr + len, list->len - len - 1};
    return true;
}

bool search_words_split(struct slice list, struct buf *slices) {
    while (list.len) {
        struct slice word;
        if (!search_words_take(&list, &word)) return false;
        buf_append(slices, &word, sizeof(word));
    }
    return true;
}
