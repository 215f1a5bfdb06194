/* Memory for many small objects that are freed together. Zero-initialised is empty and valid. */
#ifndef TORC_SEARCH_ARENA_H
#define TORC_SEARCH_ARENA_H

#include "common/base/slice.h"

struct search_arena {
    struct search_arena_block *blocks; /* the newest first */
    char *next;
    size_t free_bytes; /* at `next` */
    size_t bytes;      /* of all blocks */
};

void search_arena_deinit(struct search_arena *arena);
/* Frees all objects, and keeps one block for the next ones. */
void search_arena_clear(struct search_arena *arena);

/* Aligned to 8 bytes; never NULL. */
void *search_arena_alloc(struct search_arena *arena, size_t size);
void *search_arena_zalloc(struct search_arena *arena, size_t size);
/* The copy is followed by a zero byte. */
struct slice search_arena_copy(struct search_arena *arena, struct slice bytes);

/* Returns `array`, or a larger copy, with a zeroed element behind its `count` elements. */
void *search_arena_extend(struct search_arena *arena, void *array, size_t count, size_t element_size);
/* Appends a zeroed element to an array that only this macro has grown, and yields its address. */
#define SEARCH_APPEND(arena, array, count)                                                                   \
    ((array) = search_arena_extend(arena, array, count, sizeof(typeof(*(array)))), &(array)[(count)++])

#endif
