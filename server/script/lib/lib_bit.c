/* Replaces bit.tohex, which in LuaJIT returns nothing for the most negative length. The rest of LuaJIT's bit
 * library is used as it is. */
#include "server/script/lib/libraries.h"
#include "server/script/lua/vm.h"
#include <stdlib.h>
#include <string.h>

/* Converts as the other functions of the library do: the addition leaves the number modulo 2^32 in the low
 * bits of the sum. */
static int32_t bits_of(lua_State *L, int arg) {
    double sum = luaL_checknumber(L, arg) + 0x1.8p52;
    uint64_t bits;
    memcpy(&bits, &sum, sizeof(bits));
    return (int32_t)(uint32_t)bits;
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
