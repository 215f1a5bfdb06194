/* The libraries that scripts can use, and the sandbox around them.
 *
 * A script must not leave state behind, so everything that scripts share is read-only (frozen.h). LuaJIT
 * functions that could bypass this, or run long without being interruptible, are replaced by our own. */
#ifndef TORC_SCRIPT_LIBRARIES_H
#define TORC_SCRIPT_LIBRARIES_H

#include <luajit-2.1/lua.h>

/* Opens all libraries except `redis`, which needs a server. */
void libraries_open(lua_State *L);
/* Pushes the real table of globals. It must never reach a script, which only gets a read-only view. */
void libraries_push_globals(lua_State *L);
/* Makes it an error to read a missing field of the table on top of the stack. */
void libraries_forbid_missing(lua_State *L);
/* Pops a table of functions and constants, and adds it to the globals as a read-only table. */
void libraries_add_global(lua_State *L, const char *name);

/* The first seven add our functions to the table on top of the stack. The others push a new table. */
void lib_base_open(lua_State *L);
void lib_number_open(lua_State *L);
void lib_string_open(lua_State *L);
void lib_table_open(lua_State *L);
void lib_math_open(lua_State *L);
void lib_bit_open(lua_State *L);
void lib_coroutine_open(lua_State *L);
void lib_cjson_open(lua_State *L);
void lib_cmsgpack_open(lua_State *L);
void lib_struct_open(lua_State *L);

/* Pushes the number at `index` as the string that Lua 5.1 makes of it. */
void lib_number_to_string(lua_State *L, int index);
/* In the table of globals on top of the stack, makes `server` a second name of `redis`, as in Valkey. */
void libraries_alias_server(lua_State *L);

#endif
