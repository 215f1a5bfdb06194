/* Arrays whose capacity is the allocator's size class of their length, so that they need not store it. */
#ifndef TORC_SEARCH_SPLICE_H
#define TORC_SEARCH_SPLICE_H

#include "common/base/mem.h"
#include <string.h>

/* Takes `array` of `size` bytes (NULL if 0), and returns it with `count` bytes inserted at offset `at`. */
static inline void *splice_in(void *array, size_t size, size_t at, const void *bytes, size_t count) {
    if (array == NULL || size + count > mem_good_size(size))
        array = mem_realloc(array, mem_good_size(size + count));
    memmove((char *)array + at + count, (char *)array + at, size - at);
    if (count) memcpy((char *)array + at, bytes, count);
    return array;
}

/* The same with `count` bytes removed. */
static inline void *splice_out(void *array, size_t size, size_t at, size_t count) {
    must(at <= size && count <= size - at);
    if (count == size) {
        mem_free(array);
        return NULL;
    }
    memmove((char *)array + at, (char *)array + at + count, size - at - count);
    return mem_good_size(size - count) < size ? mem_realloc(array, mem_good_size(size - count)) : array;
}

#endif
