/* Replacements for the table functions that bypass metatables when writing, for sort, which can run long,
 * and for foreach, which needs the order of `next`. */
#include "server/script/lib/libraries.h"
#include "server/script/lua/frozen.h"
#include "server/script/lua/traversal.h"
#include "server/script/lua/vm.h"

#define SORT_AT_ONCE       20000             /* elements that are sorted without interruption: about 5 ms */
#define SORT_BYTES_AT_ONCE ((size_t)1 << 26) /* total length of strings that are sorted so */
#define TICK_MASK          0xfff             /* elements that are moved between two checks for an interrupt */

/* Moves a gap in the list from index `gap` to index `goal`, and pops a value into it. */
static inline void fill_gap(lua_State *L, int gap, int goal) {
    for (int direction = gap < goal ? 1 : -1; gap != goal; gap += direction) {
        if ((gap & TICK_MASK) == 0) vm_tick(L);
        lua_rawgeti(L, 1, gap + direction);
        lua_rawseti(L, 1, gap);
    }
    lua_rawseti(L, 1, goal);
}

static inline int list_length(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    return (int)lua_objlen(L, 1);
}

/* Call before raw writes to the list's indexes from `first` to `last`. */
static inline void prepare_writes(lua_State *L, int first, int last) {
    if (likely(!lua_getmetatable(L, 1))) return;
    lua_pop(L, 1);
    frozen_check(L, 1);
    traversal_announce_range(L, 1, first, last);
}

static int table_insert(lua_State *L) {
    int after = (int)(list_length(L) + 1LL), argc = lua_gettop(L);
    if (argc < 2 || argc > 3) return luaL_error(L, "wrong number of arguments to 'insert'");
    int goal = argc == 3 ? luaL_checkint(L, 2) : after;
    int gap = goal < after ? after : goal;
    prepare_writes(L, goal, gap);
    fill_gap(L, gap, goal);
    return 0;
}

static int table_remove(lua_State *L) {
    int last = list_length(L), gap = luaL_optint(L, 2, last);
    if (gap < 1 || gap > last) return 0;
    if (gap < last) prepare_writes(L, gap, last); /* values may move into holes */
    lua_rawgeti(L, 1, gap);
    lua_pushnil(L);
    fill_gap(L, gap, last);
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
    bool has_comparison = !lua_isnoneornil(L, 2);
    if (has_comparison) luaL_checktype(L, 2, LUA_TFUNCTION);
    lua_settop(L, 2);
    if (!has_comparison && is_slow_to_sort(L)) {
        lua_pushvalue(L, lua_upvalueindex(2));
        lua_replace(L, 2);
    }
    vm_check_stack(L);
    /* Values may move into holes. The comparison may raise an error, or traverse the table meanwhile. */
    int length = (int)lua_objlen(L, 1);
    traversal_announce_range(L, 1, 1, length);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_pushvalue(L, 1);
    lua_pushvalue(L, 2);
    lua_call(L, 2, 0);
    traversal_announce_range(L, 1, 1, length);
    return 0;
}

static int table_foreach(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_checktype(L, 2, LUA_TFUNCTION);
    vm_check_stack(L);
    for (lua_pushnil(L); traversal_next(L, 1); lua_pop(L, 2)) {
        vm_tick(L);
        lua_pushvalue(L, 2);
        lua_pushvalue(L, -3);
        lua_pushvalue(L, -3);
        lua_call(L, 2, 1);
        if (!lua_isnil(L, -1)) return 1;
    }
    return 0;
}

static int table_setn(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    return luaL_error(L, "'setn' is obsolete");
}

void lib_table_open(lua_State *L) {
    static const luaL_Reg functions[] = {{"insert", table_insert},
                                         {"remove", table_remove},
                                         {"foreach", table_foreach},
                                         {"setn", table_setn},
                                         {NULL, NULL}};
    luaL_register(L, NULL, functions);
    lua_getfield(L, LUA_GLOBALSINDEX, "table");
    lua_getfield(L, -1, "sort");
    lua_remove(L, -2);
    luaL_loadstring(L, "return function(a, b) return a < b end");
    lua_call(L, 0, 1);
    lua_pushcclosure(L, table_sort, 2);
    lua_setfield(L, -2, "sort");
}
