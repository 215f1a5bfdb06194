/* The errors that scripts raise (see failure.h). */
#include "server/script/lua/failure.h"

#define INHERITANCE_MAX 100 /* __index tables that are followed, as in Lua; they may form a cycle */
#define C_FRAMES_MAX    8   /* between the error and the script's line */

void failure_push_field(lua_State *L, int index, const char *name) {
    int result = lua_gettop(L) + 1;
    lua_pushvalue(L, index);
    for (int depth = 0; depth < INHERITANCE_MAX && lua_istable(L, result); depth++) {
        lua_pushstring(L, name);
        lua_rawget(L, result);
        if (!lua_isnil(L, -1)) {
            lua_replace(L, result);
            return;
        }
        lua_pop(L, 1);
        if (!luaL_getmetafield(L, result, "__index")) break;
        lua_replace(L, result);
    }
    lua_pushnil(L);
    lua_replace(L, result);
}

const char *failure_message(lua_State *L) {
    if (lua_istable(L, -1)) failure_push_field(L, lua_gettop(L), "err");
    return lua_tostring(L, -1);
}

static const char *text_of(lua_State *L, int index) {
    if (lua_isboolean(L, index)) return lua_toboolean(L, index) ? "true" : "false";
    return lua_isstring(L, index) ? lua_tostring(L, index) : luaL_typename(L, index);
}

int failure_describe(lua_State *L) {
    static const char *const copied[] = {"err", "ignore_error_stats_update"};
    lua_settop(L, 1);
    lua_createtable(L, 0, 4);
    if (lua_istable(L, 1)) {
        for (size_t i = 0; i < sizeof(copied) / sizeof(copied[0]); i++) {
            failure_push_field(L, 1, copied[i]);
            lua_setfield(L, 2, copied[i]);
        }
    } else {
        lua_pushfstring(L, "ERR %s", text_of(L, 1));
        lua_setfield(L, 2, "err");
    }
    lua_Debug where;
    for (int level = 1; level < C_FRAMES_MAX && lua_getstack(L, level, &where); level++) {
        if (!lua_getinfo(L, "Sl", &where) || *where.what == 'C' || where.currentline < 0) continue;
        lua_pushstring(L, where.source);
        lua_setfield(L, 2, "source");
        lua_pushinteger(L, where.currentline);
        lua_setfield(L, 2, "line");
        break;
    }
    return 1;
}
