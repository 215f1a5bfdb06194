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

/* Takes a line off *rest, with its line break if it has one. */
static inline struct slice slice_take_line(struct slice *rest) {
    const char *end = rest->len ? memchr(rest->ptr, '\n', rest->len) : NULL;
    struct slice line = {rest->ptr, end ? (size_t)(end - rest->ptr) + 1 : rest->len};
    *rest = (struct slice){rest->ptr + line.len, rest->len - line.len};
    return line;
}

/* Takes `prefix` off *rest, if that begins with it. */
static inline bool slice_take_prefix(struct slice *rest, const char *prefix) {
    size_t len = strlen(prefix);
    if (rest->len < len || memcmp(rest->ptr, prefix, len) != 0) return false;
    *rest = (struct slice){rest->ptr + len, rest->len - len};
    return true;
}

#endif
