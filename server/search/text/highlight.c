/* Matches that are close together form a fragment. A summary shows the fragments with the most different
 * terms, in the order of the text, each with some context. Lengths and cuts follow RediSearch: a word counts
 * as six bytes, and the word at each end of the context is left out. */
#include "server/search/text/highlight.h"
#include "server/search/text/chinese.h"
#include "server/search/text/tokenizer.h"
#include <ctype.h>
#include <stdlib.h>
#include <sys/param.h>

#define WORD_BYTES       6
#define MATCH_GAP_MAX    8   /* positions within one fragment */
#define SPARE_FRAGMENTS  256 /* that are collected before the worst are dropped */
#define GROWTH_BYTES_MAX (16 << 20)

struct writer {
    const struct search_highlighter *h;
    struct slice text;
    struct buf *out, scratch, fragments;
    size_t len_max; /* of `out` */
    bool has_failed;
};

struct fragment {
    size_t start, end; /* bytes from its first match to its last */
    size_t other_words;
    uint64_t terms; /* a bit for each, modulo 64 */
};

/* A buffer doubles as it grows. */
static bool reserve(struct writer *w, struct buf *b, size_t more) {
    if (w->has_failed || b->len + more <= b->cap) return !w->has_failed;
    size_t bytes = w->out->cap + w->scratch.cap + w->fragments.cap + MAX(2 * b->cap, b->len + more) - b->cap;
    w->has_failed = w->h->has_room && !w->h->has_room(w->h->arg, bytes);
    if (!w->has_failed) buf_reserve(b, more);
    return !w->has_failed;
}

static void append(struct writer *w, struct slice bytes) {
    w->has_failed |= w->out->len + bytes.len > w->len_max;
    if (reserve(w, w->out, bytes.len)) buf_append(w->out, bytes.ptr, bytes.len);
}

static void put(struct writer *w, size_t start, size_t end) {
    size_t at = w->out->len;
    append(w, (struct slice){w->text.ptr + start, end - start});
    if (w->has_failed || !w->h->summarizes) return;
    bool after_space = false; /* a summary has one space for each run of white space */
    for (size_t i = start; i < end; i++) {
        bool is_space = isspace((uint8_t)w->text.ptr[i]);
        if (!is_space || !after_space) w->out->ptr[at++] = (char)(is_space ? ' ' : w->text.ptr[i]);
        after_space = is_space;
    }
    w->out->len = at;
}

static bool next_word(struct writer *w, struct slice *rest, struct search_word *word) {
    return (w->h->is_chinese ? search_next_chinese_word : search_next_word)(rest, &w->scratch, word);
}

static void put_tagged(struct writer *w, size_t start, size_t end) {
    struct slice rest = {w->text.ptr + start, end - start};
    for (struct search_word word; !w->has_failed && next_word(w, &rest, &word);) {
        if (w->h->classify(w->h->arg, word.folded) < 0) continue;
        put(w, start, (size_t)(word.raw.ptr - w->text.ptr));
        append(w, w->h->open_tag);
        append(w, word.raw);
        append(w, w->h->close_tag);
        start = end - rest.len;
    }
    put(w, start, end);
}

static int by_position(const void *left, const void *right) {
    const struct fragment *a = left, *b = right;
    return (a->start > b->start) - (a->start < b->start);
}

static int by_terms(const void *left, const void *right) {
    const struct fragment *a = left, *b = right;
    int order = __builtin_popcountll(b->terms) - __builtin_popcountll(a->terms);
    return order ? order : by_position(a, b);
}

static size_t keep_best_fragments(struct writer *w) {
    size_t count = w->fragments.len / sizeof(struct fragment);
    qsort(w->fragments.ptr, count, sizeof(struct fragment), by_terms);
    count = MIN(count, w->h->fragment_count);
    w->fragments.len = count * sizeof(struct fragment);
    return count;
}

static void add_fragment(struct writer *w, struct fragment f) {
    if (w->fragments.len / sizeof(f) > 2 * (size_t)w->h->fragment_count + SPARE_FRAGMENTS)
        keep_best_fragments(w);
    if (f.terms && reserve(w, &w->fragments, sizeof(f))) buf_append(&w->fragments, &f, sizeof(f));
}

static void find_fragments(struct writer *w) {
    struct fragment open = {0};
    struct slice rest = w->text;
    size_t gap = 0;
    for (struct search_word word; !w->has_failed && next_word(w, &rest, &word);) {
        int term = w->h->classify(w->h->arg, word.folded);
        gap += term == SEARCH_WORD_OTHER;
        if (term < 0) continue;
        if (open.terms && gap < MATCH_GAP_MAX) {
            open.other_words += gap;
        } else {
            add_fragment(w, open);
            open = (struct fragment){.start = (size_t)(word.raw.ptr - w->text.ptr)};
        }
        open.end = w->text.len - rest.len;
        open.terms |= (uint64_t)1 << (term % 64);
        gap = 0;
    }
    add_fragment(w, open);
}

/* Chinese may be cut before any character. */
static bool is_at_chinese(const struct writer *w, size_t at) {
    return w->h->is_chinese && search_chinese_is_at(w->text, at);
}

/* Moves `at` towards `limit`, over one word and the separators behind it. */
static size_t pass_word(const struct writer *w, size_t at, size_t limit) {
    struct slice text = w->text;
    for (bool in_word = true; at != limit; at = at < limit ? at + 1 : at - 1) {
        if (is_at_chinese(w, at)) break;
        bool is_separator = search_is_in_separator(text, at);
        if (!in_word && !is_separator) break;
        in_word &= !is_separator;
    }
    return at;
}

/* Moves a cut forward, out of a character of several bytes. */
static size_t character_end(struct slice text, size_t at) {
    for (int i = 0; i < 3 && at < text.len && (text.ptr[at] & 0xc0) == 0x80; i++)
        at++;
    return at;
}

/* The context stays within the bytes `first` to `last`. */
static void put_fragment(struct writer *w, const struct fragment *f, size_t first, size_t last) {
    size_t start = f->start, end = f->end;
    if (w->h->fragment_words > f->other_words) {
        size_t reach = (w->h->fragment_words - f->other_words) / 2 * WORD_BYTES;
        start = pass_word(w, start - MIN(reach, start - first), start);
        if (end <= last) end = character_end(w->text, pass_word(w, MIN(end + reach, last), end) + 1);
    }
    put(w, start, f->start);
    put_tagged(w, f->start, f->end);
    put(w, f->end, end);
    append(w, w->h->separator);
}

/* The summary of a text without a match. */
static void put_beginning(struct writer *w) {
    size_t words = MIN((size_t)w->h->fragment_words * w->h->fragment_count, w->text.len);
    size_t end = MIN((words + 1) * WORD_BYTES, w->text.len);
    while (end && end < w->text.len && !search_is_in_separator(w->text, end - 1) && !is_at_chinese(w, end))
        end--;
    if (end) end = character_end(w->text, end);
    while (end && isspace((uint8_t)w->text.ptr[end - 1]))
        end--;
    put(w, 0, end);
}

static void put_summary(struct writer *w) {
    find_fragments(w);
    struct fragment *all = (void *)w->fragments.ptr;
    if (all == NULL) {
        put_beginning(w);
        return;
    }
    size_t count = keep_best_fragments(w);
    qsort(all, count, sizeof(*all), by_position);
    for (size_t i = 0; i < count && !w->has_failed; i++)
        put_fragment(w, &all[i], i ? all[i - 1].end : 0, i + 1 < count ? all[i + 1].start : w->text.len - 1);
}

bool search_highlight(const struct search_highlighter *h, struct slice text, struct buf *out) {
    struct writer w = {.h = h, .text = text, .out = out, .len_max = out->len + text.len + GROWTH_BYTES_MAX};
    if (text.len == 0) return true;
    if (h->summarizes)
        put_summary(&w);
    else if (reserve(&w, out, text.len + text.len / 8))
        put_tagged(&w, 0, text.len);
    buf_deinit(&w.scratch);
    buf_deinit(&w.fragments);
    return !w.has_failed;
}
