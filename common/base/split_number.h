/* Numbers at the front of a text. They are not in split.h, which the log uses below num.h. */
#ifndef TORC_BASE_SPLIT_NUMBER_H
#define TORC_BASE_SPLIT_NUMBER_H

#include "common/base/num.h"
#include "common/base/slice.h"

/* Takes a number and the `separator` that must follow it. On failure, *rest is unchanged. */
static inline bool slice_take_number(struct slice *rest, char separator, uint64_t *out) {
    const char *end = rest->len ? memchr(rest->ptr, separator, rest->len) : NULL;
    if (end == NULL || !num_parse_uint64(rest->ptr, (size_t)(end - rest->ptr), out)) return false;
    *rest = (struct slice){end + 1, (size_t)(rest->ptr + rest->len - end - 1)};
    return true;
}

#endif
