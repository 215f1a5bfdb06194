/* A faster way to the order of traversal.h for the usual table of a script: a few strings as keys, and no
 * metatable. It reads LuaJIT's structures directly, because calls of its API would be most of the cost. */
#ifndef TORC_SCRIPT_SMALL_TABLE_H
#define TORC_SCRIPT_SMALL_TABLE_H

#include "server/script/lua/vm.h"

/* Checks the layout of those structures with sample values. If it differs, no table of the VM is small. */
void small_table_check_layout(lua_State *L);

/* These two take the table at the stack index 1. If it is not small, they push nothing and return false. */

/* Pushes a function that does what `next` does, and has its own list of this table's keys. */
bool small_table_push_iterator(lua_State *L);
/* Pushes the lowest key and its value. */
bool small_table_push_first(lua_State *L);

#endif
