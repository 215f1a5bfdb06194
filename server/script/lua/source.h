/* Compiles the source text of scripts, libraries and loadstring with the meaning that it has in Lua 5.1. */
#ifndef TORC_SCRIPT_SOURCE_H
#define TORC_SCRIPT_SOURCE_H

#include "common/base/slice.h"
#include "server/script/lua/vm.h"

/* Like luaL_loadbuffer, but it accepts no bytecode and can be interrupted. With `is_script`, the caller uses
 * at most the first value that the chunk returns. Call it in a protected call. */
int source_load(lua_State *L, struct slice text, const char *name, bool is_script);

/* Adds the helpers that compiled code calls (rewrite.h) to the table on top of the stack. */
void source_open_helpers(lua_State *L);

#endif
