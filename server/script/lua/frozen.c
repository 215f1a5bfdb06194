/* Read-only views (see frozen.h). A view is recognised by a key in its metatable that no script can
 * create. */
#include "server/script/lua/frozen.h"
#include <luajit-2.1/lauxlib.h>

static const char mark; /* its address is the key */

#define READ_ONLY "Attempt to modify a readonly table"

int frozen_raise(lua_State *L) {
    lua_pushliteral(L, READ_ONLY);
    return lua_error(L);
}

/* The __newindex metamethod; its error includes the script's line. */
static int on_newindex(lua_State *L) {
    return luaL_error(L, READ_ONLY);
}

void frozen_make(lua_State *L) {
    int inside = lua_gettop(L);
    lua_createtable(L, 0, 1); /* with a hash part, so that vm_is_array rules out a view */
    lua_createtable(L, 0, 4);
    lua_pushvalue(L, inside);
    lua_setfield(L, -2, "__index");
    lua_pushcfunction(L, on_newindex);
    lua_setfield(L, -2, "__newindex");
    lua_pushboolean(L, 0);
    lua_setfield(L, -2, "__metatable");
    lua_pushlightuserdata(L, (void *)&mark);
    lua_pushvalue(L, inside);
    lua_rawset(L, -3);
    lua_setmetatable(L, -2);
    lua_replace(L, inside);
}

bool frozen_is(lua_State *L, int index) {
    if (!lua_getmetatable(L, index)) return false;
    lua_pushlightuserdata(L, (void *)&mark);
    lua_rawget(L, -2);
    bool is = lua_istable(L, -1);
    lua_pop(L, 2);
    return is;
}

void frozen_push_inside(lua_State *L, int index) {
    lua_getmetatable(L, index);
    lua_pushlightuserdata(L, (void *)&mark);
    lua_rawget(L, -2);
    lua_remove(L, -2);
}
