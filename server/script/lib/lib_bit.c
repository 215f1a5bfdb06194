/* Replaces bit.tohex, which in LuaJIT returns nothing for the most negative length. The rest of LuaJIT's bit
 * library is used as it is. */
#include "server/script/lib/libraries.h"
#include "server/script/lua/vm.h"
#include <endian.h>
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

/* Makes all eight digits at once, one in each byte of a word. The length selects the last ones. */
static int bit_tohex(lua_State *L) {
    const uint64_t ones = 0x0101010101010101;
    uint64_t word = (uint32_t)bits_of(L, 1);
    long long length = lua_gettop(L) > 1 ? bits_of(L, 2) : 8;
    word = (word | word << 16) & 0x0000ffff0000ffff;
    word = (word | word << 8) & 0x00ff00ff00ff00ff;
    word = (word | word << 4) & 15 * ones;
    uint64_t letters = (word + 6 * ones) >> 4 & ones; /* 1 in each byte above 9 */
    word = htobe64(word + '0' * ones + letters * ((length < 0 ? 'A' : 'a') - '0' - 10));
    size_t shown = llabs(length) < 8 ? (size_t)llabs(length) : 8;
    lua_pushlstring(L, (const char *)&word + 8 - shown, shown);
    return 1;
}

void lib_bit_open(lua_State *L) {
    lua_pushcfunction(L, bit_tohex);
    lua_setfield(L, -2, "tohex");
}
