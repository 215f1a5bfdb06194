/* math.random and math.randomseed, using the generator of POSIX drand48, so that a seed gives the same
 * sequence as in Redis. Also math.log, which takes no base in Lua 5.1. */
#include "server/script/lib/libraries.h"
#include "server/script/lua/vm.h"
#include <math.h>

/* X' = 0x5DEECE66D · X + 0xB modulo 2^48; the number is the upper 31 bits. */
static int32_t next_random(uint16_t state[3]) {
    uint64_t x = state[0] | (uint64_t)state[1] << 16 | (uint64_t)state[2] << 32;
    x = (x * 0x5DEECE66Dull + 0xB) & 0xFFFFFFFFFFFFull;
    state[0] = (uint16_t)x;
    state[1] = (uint16_t)(x >> 16);
    state[2] = (uint16_t)(x >> 32);
    return (int32_t)(x >> 17);
}

static int math_random(lua_State *L) {
    double r = (double)(next_random(vm_of(L)->random) % INT32_MAX) / (double)INT32_MAX;
    int low = 1, high;
    switch (lua_gettop(L)) {
    case 0: lua_pushnumber(L, r); return 1;
    case 1:
        high = luaL_checkint(L, 1);
        luaL_argcheck(L, low <= high, 1, "interval is empty");
        break;
    case 2:
        low = luaL_checkint(L, 1);
        high = luaL_checkint(L, 2);
        luaL_argcheck(L, low <= high, 2, "interval is empty");
        break;
    default: return luaL_error(L, "wrong number of arguments");
    }
    lua_pushnumber(L, floor(r * ((double)high - low + 1)) + low);
    return 1;
}

static int math_randomseed(lua_State *L) {
    uint16_t *state = vm_of(L)->random;
    uint32_t seed = (uint32_t)luaL_checkint(L, 1);
    state[0] = 0x330E;
    state[1] = (uint16_t)seed;
    state[2] = (uint16_t)(seed >> 16);
    return 0;
}

static int math_log(lua_State *L) {
    lua_pushnumber(L, log(luaL_checknumber(L, 1)));
    return 1;
}

void lib_math_open(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"log", math_log}, {"random", math_random}, {"randomseed", math_randomseed}, {NULL, NULL}};
    luaL_register(L, NULL, functions);
    lua_getfield(L, -1, "fmod");
    lua_setfield(L, -2, "mod"); /* its older name */
}
