/* Blocks grow with the arena, so that a short query allocates once and a long one is freed in a few calls. */
#include "common/search/arena.h"
#include "common/base/mem.h"

#define BLOCK_BYTES_MIN 4096
#define BLOCK_BYTES_MAX ((size_t)1 << 20)

struct search_arena_block {
    struct search_arena_block *older;
    size_t size; /* with this header */
};

static void free_blocks(struct search_arena_block *block) {
    while (block) {
        struct search_arena_block *older = block->older;
        mem_free_sized(block, block->size);
        block = older;
    }
}

void search_arena_deinit(struct search_arena *arena) {
    struct search_arena_block *blocks = arena->blocks;
    *arena = (struct search_arena){0}; /* first, since it may lie in one of its own blocks */
    free_blocks(blocks);
}

void search_arena_clear(struct search_arena *arena) {
    struct search_arena_block *kept = arena->blocks;
    if (!kept || arena->free_bytes + sizeof(*kept) == arena->bytes) return;
    if (kept->size > BLOCK_BYTES_MAX) {
        search_arena_deinit(arena);
        return;
    }
    free_blocks(kept->older);
    kept->older = NULL;
    *arena = (struct search_arena){kept, (char *)(kept + 1), kept->size - sizeof(*kept), kept->size};
}

static void add_block(struct search_arena *arena, size_t needed) {
    size_t size = arena->bytes < BLOCK_BYTES_MAX ? arena->bytes : BLOCK_BYTES_MAX;
    if (size < BLOCK_BYTES_MIN) size = BLOCK_BYTES_MIN;
    needed += sizeof(struct search_arena_block);
    size = mem_good_size(size < needed ? needed : size);
#ifdef TORC_SANITIZED
    size = needed; /* the sanitizer then guards each object */
#endif
    struct search_arena_block *block = mem_alloc(size);
    *block = (struct search_arena_block){arena->blocks, size};
    *arena = (struct search_arena){block, (char *)(block + 1), size - sizeof(*block), arena->bytes + size};
}

void *search_arena_alloc(struct search_arena *arena, size_t size) {
    size = (size + 7) & ~(size_t)7;
    if (unlikely(size > arena->free_bytes || !arena->next)) add_block(arena, size);
    void *object = arena->next;
    arena->next += size;
    arena->free_bytes -= size;
    return object;
}

void *search_arena_zalloc(struct search_arena *arena, size_t size) {
    return memset(search_arena_alloc(arena, size), 0, size);
}

struct slice search_arena_copy(struct search_arena *arena, struct slice bytes) {
    char *copy = search_arena_alloc(arena, bytes.len + 1);
    if (bytes.len) memcpy(copy, bytes.ptr, bytes.len);
    copy[bytes.len] = 0;
    return (struct slice){copy, bytes.len};
}

void *search_arena_extend(struct search_arena *arena, void *array, size_t count, size_t element_size) {
    /* The capacity follows from the count: the next power of two, and at least 4. */
    if (count == 0)
        array = search_arena_alloc(arena, 4 * element_size);
    else if (count >= 4 && (count & (count - 1)) == 0)
        array = memcpy(search_arena_alloc(arena, 2 * count * element_size), array, count * element_size);
    memset((char *)array + count * element_size, 0, element_size);
    return array;
}
