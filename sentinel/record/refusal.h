/* How a change of the record is refused. */
#ifndef TORC_RECORD_REFUSAL_H
#define TORC_RECORD_REFUSAL_H

#include "common/base/buf.h"

/* Appends the reason, and returns false. */
__attribute__((format(printf, 2, 3))) static inline bool fail(struct buf *why, const char *format, ...) {
    va_list args;
    va_start(args, format);
    buf_vprintf(why, format, args);
    va_end(args);
    return false;
}

#endif
