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

/* As on Redis, a call with wrong arguments also uses up a number of the sequence. */
static int math_random(lua_State *L) {
    int32_t drawn = next_random(vm_of(L)->random);
    double fraction = drawn < INT32_MAX ? drawn / (double)INT32_MAX : 0, low = 1, high = 1;
    int argc = lua_gettop(L);
    if (argc > 2) return luaL_error(L, "wrong number of arguments");
    for (int arg = 1; arg <= argc; arg++) {
        low = high;
        high = luaL_checkint(L, arg);
    }
    luaL_argcheck(L, low <= high, argc, "interval is empty");
    lua_pushnumber(L, argc ? low + floor(fraction * (high - low + 1)) : fraction);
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
