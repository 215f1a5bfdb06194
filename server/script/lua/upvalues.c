/* See upvalues.h. */
#include "server/script/lua/upvalues.h"
#include "common/base/hash.h"
#include "common/base/map.h"
#include "server/script/lua/traversal.h"

#define PENDING_MAX         1024 /* values on the stack; a function that reaches more is taken to hold data */
#define DIGEST_VALUES_MAX   256
#define DIGEST_STRING_BYTES 4096

/* The C functions that string.gmatch and coroutine.wrap return change their upvalues. The settings of cjson
 * and the tables of getmetatable are no such state. */
static bool has_variables(lua_State *L, int at) {
    if (!lua_iscfunction(L, at)) return true;
    if (!lua_getupvalue(L, at, 1)) return false;
    bool is_constant = lua_isuserdata(L, -1) || lua_istable(L, -1);
    lua_pop(L, 1);
    return !is_constant;
}

/* Replaces the value on top of the stack with its upvalues. Returns false if it is data. */
static bool expand(lua_State *L, struct map *seen) {
    int at = lua_gettop(L);
    if (!lua_isfunction(L, at)) return false;
    const void *function = lua_topointer(L, at);
    bool is_new = map_put(seen, (struct slice){(const char *)&function, sizeof(function)}, seen) == NULL;
    for (int i = 1; is_new && has_variables(L, at) && lua_getupvalue(L, at, i); i++)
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

/* Returns 0 for a long string. Its address proves nothing, because Lua reuses addresses. */
static uint64_t add_to_digest(lua_State *L, uint64_t digest) {
    int type = lua_type(L, -1);
    size_t len = 0;
    const void *address = type == LUA_TSTRING ? lua_tolstring(L, -1, &len) : lua_topointer(L, -1);
    lua_Number number = type == LUA_TNUMBER ? lua_tonumber(L, -1) : lua_toboolean(L, -1);
    digest = XXH3_64bits_withSeed(&address, sizeof(address), digest + (uint64_t)type);
    digest = XXH3_64bits_withSeed(&number, sizeof(number), digest);
    return len > DIGEST_STRING_BYTES ? 0 : XXH3_64bits_withSeed(address, len, digest);
}

/* Pushes what the value on top of the stack refers to. Returns false if that is unknown or too much. */
static bool push_parts(lua_State *L, struct map *seen) {
    int at = lua_gettop(L);
    const void *address = lua_topointer(L, at);
    if (address == NULL || lua_isstring(L, at) ||
        map_put(seen, (struct slice){(const char *)&address, sizeof(address)}, seen))
        return true;
    if (!lua_checkstack(L, DIGEST_VALUES_MAX + LUA_MINSTACK)) return false;
    if (!lua_istable(L, at)) {
        for (int i = 1; has_variables(L, at) && lua_getupvalue(L, at, i);)
            i++;
        return lua_isfunction(L, at);
    }
    traversal_get_metatable(L, at);
    for (lua_pushnil(L); lua_next(L, at); lua_pushvalue(L, -2))
        if (lua_gettop(L) - at > DIGEST_VALUES_MAX) return false;
    return true;
}

uint64_t upvalues_digest(lua_State *L, int function) {
    int top = lua_gettop(L);
    uint64_t digest = 1;
    struct map seen;
    map_init(&seen, 0);
    lua_rawgeti(L, LUA_REGISTRYINDEX, function);
    for (int count = 0, at; digest && (at = lua_gettop(L)) > top; count++) {
        digest = add_to_digest(L, digest);
        if (count == DIGEST_VALUES_MAX || !push_parts(L, &seen)) digest = 0;
        lua_remove(L, at);
    }
    lua_settop(L, top);
    map_deinit(&seen);
    return digest;
}
