/* A page that is full or mostly empty is built anew, in the form that suits its elements (see page.h). */
#include "server/types/array/page.h"
#include "common/base/panic.h"
#include "common/base/slab.h"

/* A dense page is faster, so it may have this many positions for each element. A search among few elements
 * is fast too. */
#define SPREAD_MAX        8u
#define FEW               16u
#define SPREAD_OF_FEW_MAX 2u
#define SHRINK_FACTOR     4u
#define CAPACITY_STEP     4u /* of a dense page with few positions; a larger one doubles */

unsigned page_rank(const struct array_page *p, unsigned offset) {
    if (p->is_dense) return (unsigned)num_clamp((int64_t)offset - p->first, 0, p->capacity);
    const uint16_t *offsets = page_offsets(p);
    unsigned low = 0, left = p->count;
    for (; left > 1; left -= left / 2)
        low += offsets[low + left / 2 - 1] < offset ? left / 2 : 0;
    return low + (left && offsets[low] < offset);
}

static unsigned dense_span_max(unsigned count) {
    return count * (count <= FEW ? SPREAD_OF_FEW_MAX : SPREAD_MAX);
}

/* An empty page for `count` elements from `low` to `high`. Most of its spare room is where it grows. */
static struct array_page *create(unsigned count, unsigned low, unsigned high, bool grows_down) {
    unsigned span = high - low + 1;
    struct array_page head = {.is_dense = count > 1 && span <= dense_span_max(count),
                              .capacity = (uint16_t)(count + count / FEW)};
    if (head.is_dense) {
        head.capacity = CAPACITY_STEP;
        while (head.capacity < span + span / 8 && head.capacity < PAGE_SPAN)
            head.capacity += head.capacity < FEW ? CAPACITY_STEP : head.capacity;
        unsigned spare = head.capacity - span, below = grows_down ? spare - spare / 8 : spare / 8;
        head.first = (uint16_t)num_clamp((int64_t)low - below, 0, PAGE_SPAN - head.capacity);
    }
    return memcpy(slab_zalloc(page_bytes(&head)), &head, sizeof(head));
}

/* In a sparse page, the element gets position `at`. */
static void put(struct array_page *p, unsigned at, unsigned offset, uint64_t word) {
    if (p->is_dense) at = offset - p->first;
    must(at < p->capacity);
    if (!p->is_dense) page_offsets(p)[at] = (uint16_t)offset;
    p->words[at] = word;
    p->count++;
}

/* Takes `p`. The result has room for one more element at `offset`, unless that is PAGE_SPAN. */
static struct array_page *rebuild(struct array_page *p, unsigned offset) {
    unsigned first = 0, last = page_positions(p) - 1;
    while (p->words[first] == WORD_NONE)
        first++;
    while (p->words[last] == WORD_NONE)
        last--;
    unsigned low = page_offset_at(p, first), high = page_offset_at(p, last);
    bool grows = offset < PAGE_SPAN;
    struct array_page *fresh = create(p->count + grows, offset < low ? offset : low,
                                      grows && offset > high ? offset : high, offset < low);
    for (unsigned at = first; at <= last; at++)
        if (p->words[at] != WORD_NONE) put(fresh, fresh->count, page_offset_at(p, at), p->words[at]);
    slab_free(p, page_bytes(p));
    return fresh;
}

static void move_sparse_tail(struct array_page *p, unsigned from, unsigned to) {
    memmove(p->words + to, p->words + from, (p->count - from) * sizeof(uint64_t));
    memmove(page_offsets(p) + to, page_offsets(p) + from, (p->count - from) * sizeof(uint16_t));
}

struct array_page *page_insert(struct array_page *p, unsigned offset, uint64_t word) {
    if (p == NULL)
        p = create(1, offset, offset, false);
    else if (p->is_dense || p->count == p->capacity)
        p = rebuild(p, offset);
    unsigned at = page_rank(p, offset);
    if (!p->is_dense) move_sparse_tail(p, at, at + 1);
    put(p, at, offset, word);
    return p;
}

struct array_page *page_remove(struct array_page *p, unsigned from_position, unsigned end_position) {
    unsigned left = p->count;
    for (unsigned at = from_position; at < end_position; at++) {
        left -= p->words[at] != WORD_NONE;
        p->words[at] = WORD_NONE;
    }
    if (left == 0) {
        slab_free(p, page_bytes(p));
        return NULL;
    }
    if (!p->is_dense) move_sparse_tail(p, end_position, from_position);
    p->count = (uint16_t)left;
    return p->capacity > SHRINK_FACTOR * (p->is_dense ? dense_span_max(left) : left) ? rebuild(p, PAGE_SPAN)
                                                                                     : p;
}
