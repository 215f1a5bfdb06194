/* A heap and a map that live in an arena. Neither is ever rebuilt as a whole, so every operation is short. */
#ifndef TORC_SEARCH_CONTAINERS_H
#define TORC_SEARCH_CONTAINERS_H

#include "common/search/value.h"

/* A binary heap with the greatest item first. Zero-initialised is empty. */
struct search_heap {
    void **items;
    size_t count;
    size_t sorted; /* items at the end that search_heap_sort_step has put into ascending order */
};

struct search_heap_order {
    int (*compare)(const void *context, const void *a, const void *b);
    const void *context;
};

void search_heap_add(struct search_heap *heap, struct search_arena *arena, void *item,
                     struct search_heap_order order);
void search_heap_replace_greatest(struct search_heap *heap, void *item, struct search_heap_order order);
/* One step of heapsort, after the last addition. False: the items from index `from` on were in place already.
 */
bool search_heap_sort_step(struct search_heap *heap, size_t from, struct search_heap_order order);

/* A map with values as keys: a trie over their hashes, two bits for each level. NULL is the empty map. */
struct search_map {
    struct search_map *children[4];
    uint64_t hash;
    struct search_value key;
    void *data; /* the caller's; NULL in a new entry */
};

/* Equal for values that search_value_order finds equal. A map begins with the lowest bits. */
uint64_t search_map_hash(struct search_value value, uint64_t seed);
/* Finds the key's entry, or adds one with a copy of the key. */
struct search_map *search_map_entry(struct search_map **map, struct search_arena *arena,
                                    struct search_value key, uint64_t hash);

#endif
