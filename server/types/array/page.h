/* The elements of PAGE_SPAN consecutive indexes, in one allocation. ARINFO calls it a slice.
 *
 *      dense    │ head │ word[0 … capacity) │                          from offset `first` on, with gaps
 *      sparse   │ head │ word[0 … capacity) │ offset[0 … capacity) │   `count` are in use, in order
 *
 * An offset counts from the page's first index, and a position from its first word. A page only holds its
 * words: the array frees them. */
#ifndef TORC_TYPES_ARRAY_PAGE_H
#define TORC_TYPES_ARRAY_PAGE_H

#include "server/types/array/word.h"

#define PAGE_SPAN 4096u

struct array_page {
    uint16_t count, capacity;
    uint16_t first;
    bool is_dense;
    uint64_t words[];
};

static inline size_t page_bytes(const struct array_page *p) {
    return sizeof(*p) + p->capacity * (sizeof(uint64_t) + (p->is_dense ? 0 : sizeof(uint16_t)));
}
static inline uint16_t *page_offsets(const struct array_page *p) {
    return (uint16_t *)(p->words + p->capacity);
}
static inline unsigned page_positions(const struct array_page *p) {
    return p->is_dense ? p->capacity : p->count;
}
static inline unsigned page_offset_at(const struct array_page *p, unsigned position) {
    return p->is_dense ? p->first + position : page_offsets(p)[position];
}

/* How many positions have a lower offset. */
unsigned page_rank(const struct array_page *p, unsigned offset);

/* NULL if the offset has no position. */
static inline uint64_t *page_find(struct array_page *p, unsigned offset) {
    if (p->is_dense) return offset - p->first < p->capacity ? &p->words[offset - p->first] : NULL;
    unsigned at = page_rank(p, offset);
    return at < p->count && page_offsets(p)[at] == offset ? &p->words[at] : NULL;
}

/* These take the page, and return where it is now. NULL stands for a page without elements. */
struct array_page *page_insert(struct array_page *p, unsigned offset, uint64_t word); /* it had no position */
struct array_page *page_remove(struct array_page *p, unsigned from_position, unsigned end_position);

#endif
