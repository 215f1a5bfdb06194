/* Moments as an operator writes and reads them. */
#ifndef TORC_CTL_BACKUP_MOMENT_TEXT_H
#define TORC_CTL_BACKUP_MOMENT_TEXT_H

#include <stdint.h>

/* Reads a time in any form that Torc prints, and a span, which counts back from `now`. A time is local unless
 * it has a zone. One without a date or a year is the latest such time. Fractions of a second are dropped.
 * Returns how many moments it can mean: 0 for other text, and 2 if the local zone has that time twice. */
int moment_parse(const char *text, int64_t now, int64_t moments[2]);

struct moment_text {
    char text[40];
};
struct moment_text moment_text(int64_t moment); /* ISO 8601, in the local zone */

#endif
