/* Turns any bytes into text that is safe to show in a browser or a terminal. */
#ifndef TORC_VIEW_PRINTABLE_H
#define TORC_VIEW_PRINTABLE_H

#include "common/base/buf.h"

/* Appends valid UTF-8. Control characters, invisible ones and invalid bytes become \xHH, and a backslash is
 * doubled, as redis-cli reads them in double quotes. After `bytes_max` bytes of input, "…" stands for the
 * rest. */
void printable_append(struct buf *out, struct slice bytes, size_t bytes_max);

#endif
