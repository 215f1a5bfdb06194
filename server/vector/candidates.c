/* Binary heaps in both directions, and a bitmap. */
#include "server/vector/candidates.h"
#include "common/base/mem.h"
#include <string.h>

#define CAPACITY_MIN 128

void candidates_deinit(struct candidates *heap) {
    mem_free(heap->items);
    *heap = (struct candidates){0};
}

static inline bool is_above(bool is_beam, double a, double b) {
    return is_beam ? a > b : a < b;
}

static inline void push(struct candidates *heap, bool is_beam, struct candidate item) {
    if (heap->count == heap->capacity) {
        heap->capacity = heap->capacity ? 2 * heap->capacity : CAPACITY_MIN;
        heap->items = mem_realloc(heap->items, heap->capacity * sizeof(item));
    }
    size_t at = heap->count++;
    for (; at > 0 && is_above(is_beam, item.distance, heap->items[(at - 1) / 2].distance); at = (at - 1) / 2)
        heap->items[at] = heap->items[(at - 1) / 2];
    heap->items[at] = item;
}

static inline struct candidate replace_top(struct candidates *heap, bool is_beam, struct candidate item) {
    struct candidate *items = heap->items, top = items[0];
    size_t at = 0, count = heap->count;
    for (size_t child = 1; child < count; at = child, child = 2 * at + 1) {
        if (child + 1 < count) child += is_above(is_beam, items[child + 1].distance, items[child].distance);
        if (!is_above(is_beam, items[child].distance, item.distance)) break;
        items[at] = items[child];
    }
    items[at] = item;
    return top;
}

void candidates_push(struct candidates *heap, struct candidate item) {
    push(heap, false, item);
}

struct candidate candidates_pop(struct candidates *heap) {
    return replace_top(heap, false, heap->items[--heap->count]);
}

void beam_push(struct candidates *beam, size_t width, struct candidate item) {
    if (beam->count < width)
        push(beam, true, item);
    else
        replace_top(beam, true, item);
}

struct candidate beam_pop(struct candidates *beam) {
    return replace_top(beam, true, beam->items[--beam->count]);
}

void beam_sort(struct candidates *beam) {
    for (struct candidates rest = *beam; rest.count;) {
        struct candidate farthest = beam_pop(&rest);
        beam->items[rest.count] = farthest;
    }
}

void number_set_deinit(struct number_set *set) {
    mem_free(set->words);
    *set = (struct number_set){0};
}

void number_set_reserve(struct number_set *set, size_t limit) {
    size_t count = limit / 64 + 1;
    if (count <= set->word_count) return;
    set->words = mem_realloc(set->words, count * sizeof(uint64_t));
    memset(set->words + set->word_count, 0, (count - set->word_count) * sizeof(uint64_t));
    set->word_count = count;
}

uint32_t number_set_next(const struct number_set *set, uint32_t from) {
    uint64_t mask = UINT64_MAX << (from % 64);
    for (uint32_t i = from / 64; i < set->word_count; i++, mask = UINT64_MAX)
        if (set->words[i] & mask) return i * 64 + (uint32_t)__builtin_ctzll(set->words[i] & mask);
    return UINT32_MAX;
}
