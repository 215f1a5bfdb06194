/* See upvalues.h. */
#include "server/script/lua/upvalues.h"
#include "common/base/map.h"

#define PENDING_MAX 1024 /* values on the stack; a function that reaches more is taken to hold data */

/* Replaces the value on top of the stack with its upvalues. Returns false if it is data. */
static bool expand(lua_State *L, struct map *seen) {
    int at = lua_gettop(L);
    if (!lua_isfunction(L, at)) return false;
    const void *function = lua_topointer(L, at);
    bool is_new = map_put(seen, (struct slice){(const char *)&function, sizeof(function)}, seen) == NULL;
    for (int i = 1; is_new && !lua_iscfunction(L, at) && lua_getupvalue(L, at, i); i++)
        if (lua_gettop(L) > PENDING_MAX || !lua_checkstack(L, 1)) return false;
    lua_remove(L, at);
    return true;
}

bool upvalues_hold_data(lua_State *L, int function) {
    int top = lua_gettop(L);
    bool has_data = false;
    struct map seen;
    map_init(&seen, 0);
    lua_rawgeti(L, LUA_REGISTRYINDEX, function);
    while (!has_data && lua_gettop(L) > top)
        has_data = !expand(L, &seen);
    lua_settop(L, top);
    map_deinit(&seen);
    return has_data;
}
