/* The working sets of a search: a heap of candidates, and a set of numbers. Zeroed ones are empty. */
#ifndef TORC_VECTOR_CANDIDATES_H
#define TORC_VECTOR_CANDIDATES_H

#include <stddef.h>
#include <stdint.h>

struct candidate {
    double distance; /* never NaN */
    uint32_t id;     /* of a node */
    bool is_exact;   /* for a search that begins with estimates */
};

/* The order of ties depends on the sequence of calls, and never on ids. */
struct candidates {
    struct candidate *items; /* the first is the nearest, or in a beam the farthest */
    size_t count, capacity;
};

void candidates_deinit(struct candidates *heap);
void candidates_push(struct candidates *heap, struct candidate item);
struct candidate candidates_pop(struct candidates *heap);

/* A beam keeps the nearest `width` candidates. */
static inline bool beam_admits(const struct candidates *beam, size_t width, double distance) {
    return beam->count < width || distance < beam->items[0].distance;
}
/* The beam must admit the item. */
void beam_push(struct candidates *beam, size_t width, struct candidate item);
struct candidate beam_pop(struct candidates *beam);
/* Turns it into an array with the nearest first. */
void beam_sort(struct candidates *beam);

struct number_set {
    uint64_t *words;
    size_t word_count;
};

void number_set_deinit(struct number_set *set);
/* Makes room for the numbers below `limit`. */
void number_set_reserve(struct number_set *set, size_t limit);

static inline bool number_set_has(const struct number_set *set, uint32_t number) {
    return number / 64 < set->word_count && (set->words[number / 64] >> (number % 64) & 1);
}

/* Returns whether the number is new. */
static inline bool number_set_add(struct number_set *set, uint32_t number) {
    if (number / 64 >= set->word_count) number_set_reserve(set, (size_t)number + number / 2 + 1);
    uint64_t word = set->words[number / 64], bit = (uint64_t)1 << (number % 64);
    set->words[number / 64] = word | bit;
    return !(word & bit);
}

static inline void number_set_remove(struct number_set *set, uint32_t number) {
    if (number / 64 < set->word_count) set->words[number / 64] &= ~((uint64_t)1 << (number % 64));
}

/* The least number that is not below `from`, or UINT32_MAX. */
uint32_t number_set_next(const struct number_set *set, uint32_t from);

#endif
