/* An array: strings by 64-bit index, with gaps. Only pages that have elements exist.
 *
 *      array ──► page 0 ─────────────────────► words (word.h)
 *            └─► tree by page number ──► page ──► words
 *
 * Page 0 is outside the tree, so a short array needs no tree node and no search. */
#ifndef TORC_TYPES_ARRAY_H
#define TORC_TYPES_ARRAY_H

#include "server/ds/id_tree.h"
#include "server/types/array/page.h"
#include "server/value/value_walk.h"

#define ARRAY_INDEX_MAX (UINT64_MAX - 1)

struct array {
    struct array_page *first_page; /* owned; may be NULL */
    uint64_t count;
    uint64_t length;           /* the highest index plus one */
    uint64_t next_insert;      /* the index that ARINSERT writes next */
    struct array_walk *walk;   /* the walk under way, or NULL; borrowed */
    size_t allocations, bytes; /* of pages and words */
    struct id_tree pages;      /* of owned pointers */
};

/* Elements come in their order. One that changes before its turn moves into `before`, without a copy. */
struct array_walk {
    struct value_walk walk;
    struct array *array;
    uint64_t next;                /* lower indexes were told */
    uint64_t length, next_insert; /* at the beginning */
    struct array before;          /* WORD_MARK: the index had no element */
    size_t kept_bytes;
    bool has_told;
};

extern const struct value_ops array_ops;
void array_undo_begin(const struct entry *e); /* see struct undo_ops */

static inline struct array *array_of(const struct entry *e) {
    return entry_pointer(e);
}

void array_init(struct array *a);
/* An empty one. Set an element before it is stored. */
struct entry *array_create(struct slice key, int64_t deadline_ms);
/* The word is borrowed; WORD_NONE for a gap. */
uint64_t array_get(const struct array *a, uint64_t index);
/* Takes the word. */
void array_set(struct array *a, uint64_t index, uint64_t word);
/* Deletes the elements from `low` to `high`, both included. */
void array_delete(struct array *a, uint64_t low, uint64_t high);

/* The page of this number, or else the nearest in that direction, whose number is then stored. NULL: none. */
struct array_page *array_seek_page(const struct array *a, uint64_t *number, bool reverse);

/* The positions of one page that lie in a range. */
struct array_run {
    const struct array_page *page; /* NULL: no page is left */
    uint64_t base;                 /* the page's first index */
    int at, stop;
};
/* The first run on the way from `from` to `to`. It may be empty. */
struct array_run array_run_from(const struct array *a, uint64_t from, uint64_t to, bool reverse);

/* Visits the elements of a range, and skips gaps. The array must not change meanwhile. */
struct array_scan {
    const struct array *array;
    uint64_t to;
    int step;
    struct array_run run;
    uint64_t word; /* the current element */
};

/* Both ends are included. It goes backwards if `from` is the higher. */
static inline struct array_scan array_scan(const struct array *a, uint64_t from, uint64_t to) {
    return (struct array_scan){a, to, from > to ? -1 : 1, array_run_from(a, from, to, from > to), WORD_NONE};
}
/* Skips what is left of the current run. */
static inline __attribute__((always_inline)) bool array_scan_next_run(struct array_scan *s) {
    if (s->run.page == NULL || s->run.base / PAGE_SPAN == s->to / PAGE_SPAN) return false;
    struct array_run next =
        array_run_from(s->array, s->step < 0 ? s->run.base - 1 : s->run.base + PAGE_SPAN, s->to, s->step < 0);
    s->run = (struct array_run){next.page, next.base, next.at, next.stop}; /* keeps `s` in registers */
    return true;
}
static inline __attribute__((always_inline)) bool array_scan_next(struct array_scan *s) {
    do {
        while (__builtin_expect(s->run.at != s->run.stop, 1)) {
            s->word = s->run.page->words[s->run.at];
            s->run.at += s->step;
            if (__builtin_expect(s->word != WORD_NONE, 1)) return true;
        }
    } while (array_scan_next_run(s));
    return false;
}
static inline uint64_t array_scan_index(const struct array_scan *s) {
    return s->run.base + page_offset_at(s->run.page, (unsigned)(s->run.at - s->step));
}

#endif
