/* coroutine.resume and .wrap: each coroutine within another one takes a piece of the C stack, which LuaJIT
 * does not look after. */
#include "server/script/libraries.h"
#include "server/script/vm.h"

/* Upvalue: the function of LuaJIT's that does it. */
static int go_in(lua_State *L) {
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
    lua_pushcclosure(L, go_in, 1);
    return 1;
}

void lib_coroutine_open(lua_State *L) {
    lua_getfield(L, -1, "resume");
    lua_pushcclosure(L, go_in, 1);
    lua_setfield(L, -2, "resume");
    lua_getfield(L, -1, "wrap");
    lua_pushcclosure(L, coroutine_wrap, 1);
    lua_setfield(L, -2, "wrap");
}
