/* Sizes as people write them: 8gb, 1.5gb, 1Gi, 2 TB. The programs read only Redis's forms, so torc-ctl gives
 * them the others as bytes. */
#ifndef TORC_CTL_SIZE_TEXT_H
#define TORC_CTL_SIZE_TEXT_H

#include "common/base/buf.h"

/* As in Redis, k, m, g and t are powers of 1000, and kb to tb are powers of 1024. So are Ki and KiB. Case
 * does not matter, and the result is rounded down. */
bool size_text_parse(struct slice text, int64_t *bytes);
/* Appends an option's value in a form that all releases read. A value that has such a form is unchanged. */
void size_text_translate(const char *option, const char *value, struct buf *out);

#endif
