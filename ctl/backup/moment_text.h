/* Moments as an operator writes and reads them. */
#ifndef TORC_CTL_BACKUP_MOMENT_TEXT_H
#define TORC_CTL_BACKUP_MOMENT_TEXT_H

#include <stdbool.h>
#include <stdint.h>

/* Reads a date and time of ISO 8601, which is local without a zone; a local time of day, which is the latest
 * one up to `now`; a Unix time; or a span, which counts back from `now`. Fractions of a second are dropped.
 */
bool moment_parse(const char *text, int64_t now, int64_t *moment);

struct moment_text {
    char text[40];
};
struct moment_text moment_text(int64_t moment); /* ISO 8601, in the local zone */

#endif
