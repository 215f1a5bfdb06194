/* Tables that scripts can read but not change.
 *
 *      what scripts see:  {} ── metatable: __index ──► the real table, which scripts cannot reach
 *                                          __newindex ► "Attempt to modify a readonly table"
 *
 * Functions that bypass metatables (rawget, table.insert, pairs, …) must check frozen_is. */
#ifndef TORC_SCRIPT_FROZEN_H
#define TORC_SCRIPT_FROZEN_H

#include <luajit-2.1/lua.h>

/* Replaces the table on top of the stack by its read-only view. */
void frozen_make(lua_State *L);
bool frozen_is(lua_State *L, int index);
/* Pushes the real table behind a view. It must never reach a script. */
void frozen_push_inside(lua_State *L, int index);
int frozen_raise(lua_State *L); /* raises the error */
static inline void frozen_check(lua_State *L, int index) {
    if (__builtin_expect(frozen_is(L, index), 0)) frozen_raise(L);
}

#endif
