/* Splitting text at a separator. */
#ifndef TORC_BASE_SPLIT_H
#define TORC_BASE_SPLIT_H

#include "common/base/slice.h"

/* Returns what precedes the first `separator`, or everything, and leaves what follows it in *rest. */
static inline struct slice slice_take_until(struct slice *rest, char separator) {
    const char *end = rest->len ? memchr(rest->ptr, separator, rest->len) : NULL;
    struct slice taken = {rest->ptr, end ? (size_t)(end - rest->ptr) : rest->len};
    *rest = end ? (struct slice){end + 1, rest->len - taken.len - 1} : SLICE("");
    return taken;
}

#endif
