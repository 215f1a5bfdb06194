/* Replaces bit.tohex, which in LuaJIT returns nothing for the most negative length. The rest of LuaJIT's bit
 * library is used as it is. */
#include "server/script/libraries.h"
#include "server/script/vm.h"
#include <math.h>
#include <stdlib.h>

/* Numbers are taken modulo 2^32, as in all functions of the library. */
static int32_t bits_of(lua_State *L, int arg) {
    double n = luaL_checknumber(L, arg);
    return isfinite(n) ? (int32_t)(uint32_t)(int64_t)fmod(nearbyint(n), 0x1p32) : 0;
}

static int bit_tohex(lua_State *L) {
    uint32_t bits = (uint32_t)bits_of(L, 1);
    int32_t digits = lua_isnone(L, 2) ? 8 : bits_of(L, 2);
    const char *letters = digits < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
    char text[8];
    int count = digits <= -8 || digits >= 8 ? 8 : abs(digits);
    for (int i = count; i-- > 0; bits >>= 4)
        text[i] = letters[bits & 15];
    lua_pushlstring(L, text, (size_t)count);
    return 1;
}

void lib_bit_open(lua_State *L) {
    lua_pushcfunction(L, bit_tohex);
    lua_setfield(L, -2, "tohex");
}
