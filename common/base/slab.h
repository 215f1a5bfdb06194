/* Allocation of the keyspace's data: entries, members and the nodes of their structures.
 *
 * Objects of up to SLAB_MAX bytes come from slabs, in size classes that are 8 bytes or a 64th apart. Larger
 * ones come from the heap (mem.h), where they have whole pages. An object has no header, so its owner passes
 * the size to each call. Size classes are charged to the thread's account, as in mem.h.
 *
 * The slabs belong to the pool that the account names (slab_pool.h). Without one, a shared pool serves, under
 * a lock. Any thread may free any object.
 *
 * An object is aligned to 8 bytes, and to 16 or 64 if its size is a multiple of that (with ASan, to 16). */
#ifndef TORC_BASE_SLAB_H
#define TORC_BASE_SLAB_H

#include "common/base/mem.h"

#define SLAB_MAX ((size_t)56 << 10) /* the heap adds a page to each allocation, a 16th of the next size */
#define SLAB_FINE_MAX 1024          /* classes are 8 bytes apart up to this size */

/* The bytes that an allocation of `size` takes. */
static inline size_t slab_good_size(size_t size) {
    if (likely(size <= SLAB_FINE_MAX)) return size ? (size + 7) & ~(size_t)7 : 8;
    if (size > SLAB_MAX) return mem_good_size(size);
    size_t step = (size_t)1 << (57 - __builtin_clzl(size - 1));
    return (size + step - 1) & ~(step - 1);
}

/* True if an allocation of `before` bytes can be used as one of `after`. Sanitized builds guard every byte
 * beyond the request, so there it can only shrink. */
static inline bool slab_serves(size_t before, size_t after) {
#ifdef TORC_SANITIZED
    if (after > before) return false;
#endif
    return slab_good_size(before) == slab_good_size(after);
}

/* These never return NULL. */
void *slab_alloc(size_t size) __attribute__((malloc, alloc_size(1), returns_nonnull));
void *slab_zalloc(size_t size) __attribute__((malloc, alloc_size(1), returns_nonnull));
/* NULL if a size above SLAB_MAX cannot be had. */
void *slab_try_alloc(size_t size) __attribute__((malloc, alloc_size(1)));
/* Takes `ptr`. `size` is what was asked for, or another size of its class. */
void slab_free(void *ptr, size_t size);

/* Takes `ptr` of `before` bytes and returns it, perhaps elsewhere, with `after` bytes. */
void *slab_realloc(void *ptr, size_t before, size_t after);
static inline void *slab_resize(void *ptr, size_t before, size_t after) { /* the same, for hot paths */
    return slab_serves(before, after) ? ptr : slab_realloc(ptr, before, after);
}
/* The same with `count` bytes more (for the caller to fill) or fewer at offset `at`. */
void *slab_open_gap(void *ptr, size_t size, size_t at, size_t count);
void *slab_close_gap(void *ptr, size_t size, size_t at, size_t count);

/* For compaction: takes `ptr` and returns it, at a new address if its slab is being evacuated. The caller
 * then updates every pointer to it. */
void *slab_move(void *ptr, size_t size) __attribute__((warn_unused_result));
/* Whether slab_move would move it. */
bool slab_would_move(const void *ptr, size_t size);

/* --- tight objects ---
 * These are aligned to 4 bytes only, so their small classes are 4 bytes apart. A tight object has at least 8
 * bytes, and goes only to these functions and to slab_would_move. */

#define SLAB_TIGHT_MAX                                                                                       \
    256 /* each class has a slab that is partly unused, so larger ones would gain little                     \
         */

static inline size_t slab_tight_size(size_t size) {
    return likely(size <= SLAB_TIGHT_MAX) ? (size + 3) & ~(size_t)3 : slab_good_size(size);
}

void *slab_tight_alloc(size_t size) __attribute__((malloc, alloc_size(1), returns_nonnull));
void slab_tight_free(void *ptr, size_t size);
void *slab_tight_resize(void *ptr, size_t before, size_t after);
void *slab_tight_move(void *ptr, size_t size) __attribute__((warn_unused_result));

#endif
