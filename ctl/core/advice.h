/* Makes the commands in a message work as they are printed. The author of a message, which may be a sentinel,
 * does not know how torc-ctl has found the deployment file. */
#ifndef TORC_CTL_ADVICE_H
#define TORC_CTL_ADVICE_H

#include "common/base/buf.h"

#define ADVICE_PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+:@,"

/* From now on, commands name this file with -f. The path is copied. NULL: they find the file by themselves.
 */
void advice_set_file(const char *path);
/* Completes each "torc-ctl …" that follows a quote or "run", or a colon. Returns the text. A repetition has
 * no effect. */
const char *advice_complete(struct buf *text);
/* Escapes with backslashes, because the whole command is shown in quotes. */
void advice_append_word(struct buf *out, const char *word);

#endif
