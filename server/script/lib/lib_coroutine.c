/* Wrappers for coroutine.resume and coroutine.wrap. Each nested coroutine uses C stack, which LuaJIT does not
 * limit. */
#include "server/script/lib/libraries.h"
#include "server/script/lua/vm.h"

/* Checks the C stack, then calls the upvalue, which is LuaJIT's function. */
static int call_checked(lua_State *L) {
    vm_check_stack(L);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_call(L, lua_gettop(L) - 1, LUA_MULTRET);
    return lua_gettop(L);
}

/* Upvalue: LuaJIT's wrap. */
static int coroutine_wrap(lua_State *L) {
    luaL_checktype(L, 1, LUA_TFUNCTION);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_pushvalue(L, 1);
    lua_call(L, 1, 1);
    lua_pushcclosure(L, call_checked, 1);
    return 1;
}

void lib_coroutine_open(lua_State *L) {
    lua_getfield(L, -1, "resume");
    lua_pushcclosure(L, call_checked, 1);
    lua_setfield(L, -2, "resume");
    lua_getfield(L, -1, "wrap");
    lua_pushcclosure(L, coroutine_wrap, 1);
    lua_setfield(L, -2, "wrap");
}
