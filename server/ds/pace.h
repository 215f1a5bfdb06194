/* Yield points for long loops. A command that runs in slices (docs/internals/slices.md) may be suspended at
 * each of them, and other commands run meanwhile. In any other command, a yield point only tests a pointer.
 *
 * Across a yield point, code may rely on its own data and on the command's sources, but on no other key and
 * no shared scratch buffer. */
#ifndef TORC_DS_PACE_H
#define TORC_DS_PACE_H

#include "common/base/mem.h"
#include <string.h>

#define PACE_BYTES 256 /* copying so many counts as one element */

struct pacer {
    ptrdiff_t left; /* elements until `due` is called, which renews this */
    void (*due)(struct pacer *pacer);
};
extern thread_local struct pacer *pacer_here; /* NULL outside a slice */

static inline bool pace_is_on(void) {
    return unlikely(pacer_here != NULL);
}
static inline void pace(size_t elements) {
    if (pace_is_on() && (pacer_here->left -= (ptrdiff_t)elements) <= 0) pacer_here->due(pacer_here);
}
/* For one element of this length. */
static inline void pace_bytes(size_t bytes) {
    if (pace_is_on()) pace(1 + bytes / PACE_BYTES);
}

/* memcpy, mem_realloc and qsort_r with yield points. No two items may compare as equal. */
void *pace_copy(void *to, const void *from, size_t bytes);
void *pace_grow(void *ptr, size_t used_bytes, size_t bytes);
typedef int pace_compare(const void *a, const void *b, void *arg);
void pace_sort(void *items, size_t count, size_t size, pace_compare *compare, void *arg);

#endif
