/* A LuaJIT stack has at most 65,500 slots, and every active call of a vararg function keeps all its arguments
 * there. Redis has no such limit. So a deep call with many arguments runs on a stack of its own. */
#ifndef TORC_SCRIPT_FRESH_STACK_H
#define TORC_SCRIPT_FRESH_STACK_H

#include <luajit-2.1/lua.h>

/* A vararg function calls this before anything else (rewrite.h). Usually it returns nothing. Otherwise it has
 * made the caller's whole call on a fresh stack, and returns a function that returns the results. */
int fresh_stack_try(lua_State *L);

#endif
