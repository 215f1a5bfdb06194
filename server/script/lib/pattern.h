/* The patterns of Lua 5.1 (section 5.4.1 of its manual), compiled for a matcher that can be interrupted. */
#ifndef TORC_SCRIPT_PATTERN_H
#define TORC_SCRIPT_PATTERN_H

#include "common/base/slice.h"
#include "server/script/lua/vm.h"

#define PATTERN_GROUPS_MAX 32

struct pattern;

/* Iterates over the matches in a subject. The caller sets the first three fields. */
struct pattern_scan {
    const struct pattern *pattern;
    struct slice subject;
    size_t offset; /* where the next search starts; beyond the subject's length, nothing is found */
    struct slice found;
    int groups;                                /* how many captures the match has */
    const char *marks[2 * PATTERN_GROUPS_MAX]; /* the start and the end of each */
};

/* Pushes a userdata, and returns its address. The source ends at its first NUL. Without `may_anchor`, a
 * leading ^ is an ordinary character. A malformed pattern raises its error in pattern_next. */
const struct pattern *pattern_compile(lua_State *L, const char *source, bool may_anchor);
/* Finds the next match, and moves `offset` past it. */
bool pattern_next(lua_State *L, struct pattern_scan *scan);
/* Pushes capture `group` (from 0) of the match. If the pattern has none, capture 0 is the whole match. */
void pattern_push_group(lua_State *L, const struct pattern_scan *scan, int group);

#endif
