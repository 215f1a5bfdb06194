/* Splits a line of the record, or a message about it, into words. */
#ifndef TORC_RECORD_WORDS_H
#define TORC_RECORD_WORDS_H

#include "common/base/num.h"
#include "common/slots/slot_map.h"

/* Consumes the next word and the spaces after it. Returns an empty slice at the end of the line. */
static inline struct slice next_word(struct slice *rest) {
    size_t len = 0;
    while (len < rest->len && rest->ptr[len] != ' ')
        len++;
    struct slice word = {rest->ptr, len};
    while (len < rest->len && rest->ptr[len] == ' ')
        len++;
    *rest = (struct slice){rest->ptr + len, rest->len - len};
    return word;
}

static inline bool take_number(struct slice *rest, uint64_t *out) {
    struct slice word = next_word(rest);
    return num_parse_uint64(word.ptr, word.len, out);
}

static inline bool take_name(struct slice *rest, char out[SLOT_MAP_NAME_MAX + 1]) {
    struct slice word = next_word(rest);
    if (word.len == 0 || word.len > SLOT_MAP_NAME_MAX) return false;
    memcpy(out, word.ptr, word.len);
    out[word.len] = '\0';
    return true;
}

/* Consumes a word and returns its index in `names`, or `count` if it is none of them. */
static inline unsigned take_choice(struct slice *rest, const char *const *names, unsigned count) {
    struct slice word = next_word(rest);
    unsigned i = 0;
    while (i < count && !slice_eq(word, slice_of(names[i])))
        i++;
    return i;
}

/* A report may have "@<seconds>" before its reason: the sender's clock, if `history` is on. Otherwise it is
 * 0. */
static inline int64_t take_clock(struct slice *rest) {
    int64_t seconds;
    if (rest->len == 0 || rest->ptr[0] != '@') return 0;
    struct slice word = next_word(rest);
    return num_parse_int64(word.ptr + 1, word.len - 1, &seconds) && seconds > 0 ? seconds : 0;
}

/* Copies a sentence so that it fits on one line: it is cut short, and unprintable bytes become spaces. */
static inline void copy_reason(char *out, size_t size, struct slice text) {
    size_t len = text.len < size ? text.len : size - 1;
    for (size_t i = 0; i < len; i++)
        out[i] = text.ptr[i] >= ' ' && text.ptr[i] <= '~' ? text.ptr[i] : ' ';
    out[len] = '\0';
}

#endif
