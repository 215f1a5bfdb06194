/* See fresh_stack.h. LuaJIT does not tell how full a stack is, so that is estimated as the depth of the call
 * times the number of its arguments. The pushes here need no check, because LuaJIT grows the stack. */
#include "server/script/lua/fresh_stack.h"
#include "server/script/lua/vm.h"

#define MANY_ARGUMENTS 64 /* a call with fewer is not worth the estimate */
#define CROWDED_SLOTS                                                                                        \
    24000                  /* leaves space for an estimate that is too low, and for a copy of the arguments */
#define CALLS_MAX    20000 /* the most calls on all full stacks, as in Redis; ends an endless recursion */
#define FRESH_LEVELS 3     /* on a fresh stack: run_moved_call, the function, and fresh_stack_try */

/* Runs on the fresh stack. The argument is the old stack, which holds the call above its first slot. */
static int run_moved_call(lua_State *fresh) {
    lua_State *old = lua_touserdata(fresh, 1);
    lua_xmove(old, fresh, lua_gettop(old) - 1);
    lua_call(fresh, lua_gettop(fresh) - 2, LUA_MULTRET);
    return lua_gettop(fresh) - 1;
}

/* Upvalue: the fresh stack. */
static int return_results(lua_State *L) {
    lua_State *fresh = lua_tothread(L, lua_upvalueindex(1));
    lua_xmove(fresh, L, lua_gettop(fresh));
    return lua_gettop(L);
}

/* Pushes the function and its arguments. Returns how many of them belong to `...`. */
static int push_call(lua_State *L, lua_Debug *call) {
    int count = 0;
    lua_getinfo(L, "f", call);
    const char *name;
    for (int i = 1; (name = lua_getlocal(L, call, i)) != NULL && *name != '(';)
        i++;
    if (name) lua_pop(L, 1); /* a temporary value follows the parameters */
    while (lua_getlocal(L, call, -(count + 1)))
        count++;
    return count;
}

int fresh_stack_try(lua_State *L) {
    lua_Debug call, outer;
    if (likely(!lua_getstack(L, 1, &call) || !lua_getlocal(L, &call, -MANY_ARGUMENTS))) return 0;
    if (lua_isyieldable(L)) return 0; /* a coroutine could not yield from another stack */
    lua_settop(L, 1);
    struct vm *vm = vm_of(L);
    int depth = FRESH_LEVELS + CROWDED_SLOTS / push_call(L, &call);
    if (vm->crowded_calls + depth > CALLS_MAX || !lua_getstack(L, depth, &outer)) return 0;
    vm_check_stack(L);
    lua_State *fresh = lua_newthread(L);
    lua_replace(L, 1);
    lua_pushcfunction(L, run_moved_call);
    lua_pushlightuserdata(L, L);
    lua_xmove(L, fresh, 2);
    vm->crowded_calls += depth;
    int status = lua_pcall(fresh, 1, LUA_MULTRET, 0);
    vm->crowded_calls -= depth;
    if (status != 0) {
        lua_xmove(fresh, L, 1);
        return lua_error(L);
    }
    lua_pushcclosure(L, return_results, 1);
    return 1;
}
