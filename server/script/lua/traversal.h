/* Visits the keys of a table in the order of key_index.h, so that equal contents give one order. LuaJIT's own
 * order depends on when each string was created.
 *
 * A traversal may give a table a hidden metatable. So code that shows a metatable must use
 * traversal_get_metatable, and code that adds keys by raw access must announce them. */
#ifndef TORC_SCRIPT_TRAVERSAL_H
#define TORC_SCRIPT_TRAVERSAL_H

#include "server/script/lua/vm.h"

/* Like lua_next, and sees through read-only views. `table` is a positive stack index, here and below. */
int traversal_next_sorted(lua_State *L, int table);
/* The same, but faster for an array. */
static inline int traversal_next(lua_State *L, int table) {
    return vm_is_array(L, table) ? lua_next(L, table) : traversal_next_sorted(L, table);
}
/* The function `next` of scripts. */
int traversal_lua_next(lua_State *L);
/* For `pairs`, whose table has the stack index 1: leaves a function like `next` on top of the stack. False:
 * LuaJIT's `next` serves for this table. */
bool traversal_push_iterator(lua_State *L);
void traversal_before_setmetatable(lua_State *L, int table);

/* Like lua_getmetatable, but ignores a hidden one. */
bool traversal_get_metatable(lua_State *L, int table);
/* Call before a raw write that may add the key at the stack index `key`. */
void traversal_announce(lua_State *L, int table, int key);
/* The same for the whole numbers from `first` to `last`. */
void traversal_announce_range(lua_State *L, int table, int first, int last);

#endif
