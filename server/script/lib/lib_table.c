/* Replacements for the table functions that bypass metatables when writing, and for sort, which can run
 * long. */
#include "server/script/lib/libraries.h"
#include "server/script/lua/frozen.h"
#include "server/script/lua/vm.h"

#define SORT_AT_ONCE       20000             /* elements that are sorted without interruption: about 5 ms */
#define SORT_BYTES_AT_ONCE ((size_t)1 << 26) /* total length of strings that are sorted so */
#define TICK_MASK          0xfff             /* elements that are moved between two checks for an interrupt */

/* To these functions a read-only view is an empty table, so only insert could change it. */
static int table_insert(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    frozen_check(L, 1);
    int end = (int)lua_objlen(L, 1) + 1, at = end;
    switch (lua_gettop(L)) {
    case 2: break;
    case 3:
        at = luaL_checkint(L, 2);
        if (at > end) end = at;
        for (int i = end; i > at; i--) {
            if (unlikely((i & TICK_MASK) == 0)) vm_tick(L); /* `at` may be far below 1 */
            lua_rawgeti(L, 1, i - 1);
            lua_rawseti(L, 1, i);
        }
        break;
    default: return luaL_error(L, "wrong number of arguments to 'insert'");
    }
    lua_rawseti(L, 1, at);
    return 0;
}

static int table_remove(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    int end = (int)lua_objlen(L, 1), at = luaL_optint(L, 2, end);
    if (at < 1 || at > end) return 0;
    lua_rawgeti(L, 1, at);
    for (; at < end; at++) {
        lua_rawgeti(L, 1, at + 1);
        lua_rawseti(L, 1, at);
    }
    lua_pushnil(L);
    lua_rawseti(L, 1, end);
    return 1;
}

/* Whether the built-in comparison may run long. A list can hold the same large string many times. */
static bool is_slow_to_sort(lua_State *L) {
    size_t count = lua_objlen(L, 1), bytes = 0;
    if (count > SORT_AT_ONCE) return true;
    if (count * vm_of(L)->bytes <= SORT_BYTES_AT_ONCE) return false;
    for (int i = 1, type = LUA_TSTRING; i <= (int)count && type != LUA_TNUMBER; i++) {
        lua_rawgeti(L, 1, i);
        type = lua_type(L, -1);
        if (type == LUA_TSTRING) bytes += lua_objlen(L, -1);
        lua_pop(L, 1);
    }
    return bytes > SORT_BYTES_AT_ONCE;
}

/* Upvalues: LuaJIT's sort, and a comparison function in Lua, which unlike the built-in one can be
 * interrupted. */
static int table_sort(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    if (!lua_isnoneornil(L, 2)) luaL_checktype(L, 2, LUA_TFUNCTION);
    lua_settop(L, 2);
    if (lua_isnil(L, 2) && is_slow_to_sort(L)) {
        lua_pushvalue(L, lua_upvalueindex(2));
        lua_replace(L, 2);
    }
    vm_check_stack(L);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_call(L, 2, 0);
    return 0;
}

static int table_setn(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    return luaL_error(L, "'setn' is obsolete");
}

void lib_table_open(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"insert", table_insert}, {"remove", table_remove}, {"setn", table_setn}, {NULL, NULL}};
    luaL_register(L, NULL, functions);
    lua_getfield(L, LUA_GLOBALSINDEX, "table");
    lua_getfield(L, -1, "sort");
    lua_remove(L, -2);
    luaL_loadstring(L, "return function(a, b) return a < b end");
    lua_call(L, 0, 1);
    lua_pushcclosure(L, table_sort, 2);
    lua_setfield(L, -2, "sort");
}
