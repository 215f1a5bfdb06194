/* UTF-8 text. A byte that is not valid UTF-8 counts as a character of its own. */
#ifndef TORC_BASE_UNICODE_H
#define TORC_BASE_UNICODE_H

#include "common/base/buf.h"

/* Takes the first character off `text`, which is not empty. */
uint32_t unicode_next(struct slice *text);
size_t unicode_length(struct slice text);
/* Appends the text in lower case. */
void unicode_append_lower(struct buf *out, struct slice text);

#endif
