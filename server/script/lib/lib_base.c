/* Replacements for the base functions that would let a script change shared state, load bytecode or escape an
 * interrupt. */
#include "server/script/lib/libraries.h"
#include "server/script/lua/frozen.h"
#include "server/script/lua/small_table.h"
#include "server/script/lua/source.h"
#include "server/script/lua/text.h"
#include "server/script/lua/traversal.h"
#include "server/script/lua/vm.h"
#include <luajit-2.1/luajit.h>

#define HANDLER_CALLS_MAX 200 /* of an error handler that keeps failing */

/* Makes the arguments the `count` operands of a table operation, and returns the table's index. */
static inline int table_operands(lua_State *L, int required, int count) {
    int given = lua_gettop(L);
    luaL_checktype(L, 1, LUA_TTABLE);
    if (given < required) luaL_argerror(L, given + 1, "value expected");
    if (given != count) lua_settop(L, count);
    return 1;
}

/* --- metatables --- */

/* Shared values only expose a read-only view of their metatable. Among read-only tables, only _G has one.
 * Upvalues: the metatables of strings and of _G. */
static int base_getmetatable(lua_State *L) {
    luaL_checkany(L, 1);
    if (lua_type(L, 1) == LUA_TSTRING) {
        lua_pushvalue(L, lua_upvalueindex(1));
    } else if (lua_istable(L, 1) && frozen_is(L, 1)) {
        if (lua_rawequal(L, 1, LUA_GLOBALSINDEX))
            lua_pushvalue(L, lua_upvalueindex(2));
        else
            lua_pushnil(L);
    } else if (!traversal_get_metatable(L, 1)) {
        lua_pushnil(L);
    } else {
        luaL_getmetafield(L, 1, "__metatable");
    }
    return 1;
}

/* A view is one case of a table with a protected metatable, so other tables need no test for it. */
static int base_setmetatable(lua_State *L) {
    bool is_given = lua_gettop(L) >= 2;
    table_operands(L, 1, 2);
    if (!is_given) return luaL_argerror(L, 2, "nil or table expected");
    if (!lua_isnil(L, 2)) luaL_checktype(L, 2, LUA_TTABLE);
    traversal_before_setmetatable(L, 1);
    if (!luaL_getmetafield(L, 1, "__metatable")) return lua_setmetatable(L, 1); /* always 1 */
    return frozen_is(L, 1) ? frozen_raise(L) : luaL_error(L, "cannot change a protected metatable");
}

/* --- raw access --- */

/* Returns the stack index of the real table in which to look up the key on top. */
static inline int readable(lua_State *L, int view_or_table) {
    if (!frozen_is(L, view_or_table)) return view_or_table;
    frozen_push_inside(L, view_or_table);
    lua_insert(L, -2); /* below the key, so it is never among the results */
    return -2;
}

static int base_rawget(lua_State *L) {
    lua_rawget(L, readable(L, table_operands(L, 2, 2)));
    return 1;
}

static int base_rawset(lua_State *L) {
    if (lua_getmetatable(L, table_operands(L, 3, 3))) {
        lua_pop(L, 1);
        frozen_check(L, 1);
        traversal_announce(L, 1, 2);
    }
    lua_rawset(L, 1);
    return 1;
}

static int base_next(lua_State *L) {
    if (lua_istable(L, 1) && lua_isnoneornil(L, 2) && small_table_push_first(L)) return 2;
    return traversal_lua_next(L);
}

/* Upvalue: LuaJIT's `next`, with which loops over arrays are fastest. */
static int base_pairs(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    if (vm_is_array(L, 1) || !(small_table_push_iterator(L) || traversal_push_iterator(L)))
        lua_pushvalue(L, lua_upvalueindex(1));
    lua_pushvalue(L, 1);
    lua_pushnil(L);
    return 3;
}

/* --- pcall --- */

/* Returns false and the value on top of the stack to the script. */
static int return_failure(lua_State *L) {
    lua_pushboolean(L, 0);
    lua_insert(L, -2);
    return 2;
}

/* Scripts expect the error of redis.call as a string, so {err = text} is caught as its text. */
static int base_pcall(lua_State *L) {
    luaL_checkany(L, 1);
    vm_check_stack(L);
    if (lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0) != 0) {
        if (lua_istable(L, 1)) lua_getfield(L, 1, "err");
        lua_settop(L, lua_isstring(L, 2) ? 2 : 1);
        return return_failure(L);
    }
    lua_pushboolean(L, 1); /* LuaJIT grows the stack if the results have filled it */
    lua_insert(L, 1);
    return lua_gettop(L);
}

/* The handler runs after the stack is unwound, which a script without the debug library cannot tell. LuaJIT
 * would call it inside the hook that raises a kill, where nothing can interrupt it. As in Lua 5.1, the
 * function gets no arguments, and the handler also gets its own errors. */
static int base_xpcall(lua_State *L) {
    luaL_checkany(L, 2);
    vm_check_stack(L);
    lua_settop(L, 2);
    lua_pushboolean(L, 1);
    lua_pushvalue(L, 1);
    if (lua_pcall(L, 0, LUA_MULTRET, 0) == 0) return lua_gettop(L) - 2;
    bool handled = false;
    for (int calls = 0; !handled && calls < HANDLER_CALLS_MAX && lua_isfunction(L, 2); calls++) {
        vm_tick(L);
        lua_pushvalue(L, 2);
        lua_insert(L, -2);
        handled = lua_pcall(L, 1, 1, 0) == 0;
    }
    if (!handled) lua_pushliteral(L, "error in error handling");
    return return_failure(L);
}

/* --- loading --- */

/* Returns the function, or the message together with the nil that lies ready below it. */
static int compile(lua_State *L, struct slice source, const char *name) {
    lua_pushnil(L);
    return source_load(L, source, name, false) == LUA_OK ? 1 : 2;
}

static int base_loadstring(lua_State *L) {
    struct slice source;
    source.ptr = luaL_checklstring(L, 1, &source.len);
    return compile(L, source, luaL_checkstring(L, lua_isnoneornil(L, 2) ? 1 : 2));
}

/* Calls the reader function for pieces of source until it returns none. */
static int base_load(lua_State *L) {
    const char *name = luaL_optstring(L, 2, "=(load)");
    luaL_checktype(L, 1, LUA_TFUNCTION);
    struct text all;
    text_begin(&all, L);
    for (;;) {
        size_t len;
        lua_pushvalue(L, 1);
        vm_check_stack(L);
        lua_call(L, 0, 1);
        if (lua_isnil(L, -1)) break;
        if (!lua_isstring(L, -1)) return luaL_error(L, "reader function must return a string");
        const char *piece = lua_tolstring(L, -1, &len);
        if (len == 0) break;
        text_add(&all, piece, len);
        lua_pop(L, 1);
    }
    return compile(L, (struct slice){all.len ? all.ptr : "", all.len}, name);
}

/* --- the collector --- */

/* Scripts share the collector, so a script may run it but not configure it. Such requests get the reply that
 * the default settings would give. */
static int base_collectgarbage(lua_State *L) {
    static const struct {
        const char *verb;
        int reply; /* -1: ask LuaJIT's function, the upvalue */
    } requests[] = {{"collect", -1},     {"count", -1},  {"step", -1}, {"setpause", 200},
                    {"setstepmul", 200}, {"restart", 0}, {"stop", 0}};
    const char *verb = lua_isstring(L, 1) ? lua_tostring(L, 1) : requests[0].verb;
    for (size_t i = 0; i < sizeof(requests) / sizeof(*requests); i++) {
        if (strcmp(verb, requests[i].verb) != 0) continue;
        int amount = luaL_optint(L, 2, 0);
        lua_pushinteger(L, requests[i].reply);
        if (requests[i].reply >= 0) return 1;
        lua_pushvalue(L, lua_upvalueindex(1));
        lua_pushstring(L, verb);
        lua_pushinteger(L, amount);
        lua_call(L, 2, 1);
        return 1;
    }
    return luaL_argerror(L, 1, lua_pushfstring(L, "invalid option '%s'", verb));
}

/* --- unpack --- */

/* Until 2020, LuaJIT's unpack (the upvalue) crashed if the length of the range overflowed an int. */
static int guarded_unpack(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    int first = luaL_optint(L, 2, 1), last = luaL_optint(L, 3, (int)lua_objlen(L, 1));
    if ((int64_t)last - first >= LUAI_MAXCSTACK) return luaL_error(L, "too many results to unpack");
    lua_settop(L, 1);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_pushinteger(L, first);
    lua_pushinteger(L, last);
    lua_call(L, 3, LUA_MULTRET);
    return lua_gettop(L);
}

/* The version number was the same from 2017 to 2023, so only the year tells. */
static void guard_old_unpack(lua_State *L) {
    if (strcmp(LUAJIT_COPYRIGHT, "Copyright (C) 2005-2021") > 0) return;
    lua_getfield(L, LUA_GLOBALSINDEX, "unpack");
    lua_pushcclosure(L, guarded_unpack, 1);
    lua_setfield(L, -2, "unpack");
}

void lib_base_open(lua_State *L) {
    static const luaL_Reg functions[] = {{"setmetatable", base_setmetatable},
                                         {"pcall", base_pcall},
                                         {"xpcall", base_xpcall},
                                         {"next", base_next},
                                         {"rawget", base_rawget},
                                         {"rawset", base_rawset},
                                         {"loadstring", base_loadstring},
                                         {"load", base_load},
                                         {NULL, NULL}};
    luaL_register(L, NULL, functions);
    lua_getfield(L, LUA_GLOBALSINDEX, "collectgarbage");
    lua_pushcclosure(L, base_collectgarbage, 1);
    lua_setfield(L, -2, "collectgarbage");
    guard_old_unpack(L);
    lua_newtable(L); /* of strings */
    lua_getfield(L, -2, "string");
    lua_setfield(L, -2, "__index");
    frozen_make(L);
    lua_newtable(L); /* of _G */
    frozen_make(L);
    lua_pushcclosure(L, base_getmetatable, 2);
    lua_setfield(L, -2, "getmetatable");
    small_table_check_layout(L);
    lua_getfield(L, LUA_GLOBALSINDEX, "next");
    lua_pushcclosure(L, base_pairs, 1);
    lua_setfield(L, -2, "pairs");
}
