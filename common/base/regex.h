/* Regular expressions in PCRE2's syntax, with limits on the work and the memory of a search. */
#ifndef TORC_BASE_REGEX_H
#define TORC_BASE_REGEX_H

#include "common/base/buf.h"

enum regex_flags {
    REGEX_UTF8 = 1 << 0, /* subjects must then be valid UTF-8; without it, a character is a byte */
};
enum regex_result { REGEX_NO_MATCH, REGEX_MATCH, REGEX_LIMIT_REACHED };

struct regex;

/* At most how many steps regex_create takes to find the other case of each character in the ranges. */
size_t regex_case_steps(struct slice pattern);
/* NULL: the pattern is invalid, and the reason is appended to `error` unless that is NULL. */
struct regex *regex_create(struct slice pattern, unsigned flags, struct buf *error);
void regex_destroy(struct regex **regex);
/* Looks for a match anywhere in the subject. It decreases *steps, and gives up when that is negative. A step
 * takes some nanoseconds. */
enum regex_result regex_search(struct regex *regex, struct slice subject, int64_t *steps);

#endif
