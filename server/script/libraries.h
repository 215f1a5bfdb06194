/* What a Lua state of ours has, and how it is kept from harm.
 *
 * No script may leave anything behind: all that scripts share is read-only (frozen.h). Functions of LuaJIT
 * that could break that, or run for long without being interrupted, are ours. */
#ifndef TORC_SCRIPT_LIBRARIES_H
#define TORC_SCRIPT_LIBRARIES_H

#include <luajit-2.1/lua.h>

/* All of it, without `redis`, whose functions need a server. */
void libraries_open(lua_State *L);
/* Pushes the table of globals itself, for our own functions only: scripts have a read-only view of it. */
void libraries_push_globals(lua_State *L);
/* Reading what the table on top of the stack does not have is an error from now on. */
void libraries_forbid_missing(lua_State *L);
/* Adds a table of functions and constants, which is on the stack and is popped, to the globals. Read-only
 * from now on. */
void libraries_add_global(lua_State *L, const char *name);

/* The first six add our functions to the table on top of the stack, the others push theirs. */
void lib_base_open(lua_State *L);
void lib_string_open(lua_State *L);
void lib_table_open(lua_State *L);
void lib_math_open(lua_State *L);
void lib_bit_open(lua_State *L);
void lib_coroutine_open(lua_State *L);
void lib_cjson_open(lua_State *L);
void lib_cmsgpack_open(lua_State *L);
void lib_struct_open(lua_State *L);

#endif
