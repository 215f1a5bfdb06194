/* Rewrites Lua 5.1 source so that LuaJIT gives it the meaning that it has in Redis. Line numbers do not
 * change, invalid text stays invalid, and the time is proportional to the length of the text. */
#ifndef TORC_SCRIPT_REWRITE_H
#define TORC_SCRIPT_REWRITE_H

#include "common/base/buf.h"

/* Rewritten code calls three helpers. It finds them among the methods of strings, which are the only values
 * that code can reach in every environment and cannot shadow. */
#define REWRITE_LIST_HELPER  "(list)"  /* returns a table of exactly its arguments */
#define REWRITE_ARG_HELPER   "(arg)"   /* the same, with their number in the field n */
#define REWRITE_STACK_HELPER "(stack)" /* fresh_stack_try */

enum rewrite_rule {
    /* A vararg function gets the local `arg`, which LuaJIT lacks. */
    REWRITE_ARG = 1 << 0,
    /* `return f()` becomes `return (f())`. LuaJIT drops the caller's frame in a tail call, so an error in f
     * would have no line number. */
    REWRITE_RETURNS = 1 << 1,
    /* Constructors such as {...} or {1, x, 3} get exactly one slot for each item. With LuaJIT's spare slot,
     * `#` and unpack would stop at a nil in the middle. */
    REWRITE_LISTS = 1 << 2,
    /* A function that passes `...` on may run on a fresh stack (fresh_stack.h). Needs REWRITE_ARG. */
    REWRITE_STACK = 1 << 3,
    REWRITE_ALL = REWRITE_ARG | REWRITE_RETURNS | REWRITE_LISTS | REWRITE_STACK,
};

enum rewrite_result {
    REWRITE_UNCHANGED, /* nothing was appended */
    REWRITE_CHANGED,
    REWRITE_TOO_LONG, /* nothing was appended: a control structure is too long to compile */
};

/* Appends the source with the `rules` applied. */
enum rewrite_result rewrite_code(struct slice source, unsigned rules, struct buf *out);

/* Appends the source without the backslashes of unknown escapes such as '\.', which Lua 5.1 ignores and
 * LuaJIT rejects. Returns false, and appends nothing, if there are none. */
bool rewrite_escapes(struct slice source, struct buf *out);

#endif
