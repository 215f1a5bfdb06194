/* Lua patterns as specified in the Lua 5.1 manual. Matching can be interrupted, however much it
 * backtracks. */
#ifndef TORC_SCRIPT_PATTERN_H
#define TORC_SCRIPT_PATTERN_H

#include <luajit-2.1/lua.h>
#include <stdbool.h>
#include <stddef.h>

#define PATTERN_CAPTURES_MAX 32

enum { CAPTURE_OPEN = -1, CAPTURE_POSITION = -2 };

struct capture {
    const char *at;
    ptrdiff_t len; /* or CAPTURE_OPEN or CAPTURE_POSITION */
};

struct pattern {
    lua_State *L; /* both strings are on its stack */
    const char *text, *text_end;
    const char *begin, *end; /* of the pattern */
    int capture_count;
    struct capture captures[PATTERN_CAPTURES_MAX];
    int depth;
    unsigned steps;
};

/* Returns the end of the match that starts at `at`, or NULL. Raises an error for a malformed pattern. */
const char *pattern_match(struct pattern *p, const char *at);
/* Push capture `i`, or all captures. If the pattern has none and `at` is not NULL, they push the whole
 * match. */
void pattern_push_capture(struct pattern *p, int i, const char *at, const char *end);
int pattern_push_captures(struct pattern *p, const char *at, const char *end);

#endif
