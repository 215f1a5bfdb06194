/* tonumber and tostring as in Lua 5.1, which leaves numbers to the C library. LuaJIT has its own conversions:
 * they read binary numbers, treat signs and overflow differently when a base is given, and round a tie at the
 * 14th digit up instead of to even. */
#include "common/base/num.h"
#include "server/script/lib/libraries.h"
#include "server/script/lua/vm.h"
#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EXACT_DIGITS_MAX 15 /* every integer of this many digits is a double */

/* Calls the upvalue, which is LuaJIT's function, with the first argument. */
static int call_builtin(lua_State *L) {
    luaL_checkany(L, 1);
    vm_check_stack(L);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_pushvalue(L, 1);
    lua_call(L, 1, 1);
    return 1;
}

/* --- tonumber --- */

/* The general case, in any base: the text without its trailing spaces must be one numeral of C. */
static int convert_numeral(lua_State *L, const char *text, lua_Integer base) {
    if (base < 2 || base > 36) return luaL_argerror(L, 2, "base out of range");
    size_t len = strlen(text);
    while (len && isspace((unsigned char)text[len - 1]))
        len--;
    char *stop;
    lua_pushnumber(L, base == 10 ? strtod(text, &stop) : (double)strtoull(text, &stop, (int)base));
    if (len == 0 || stop != text + len) lua_pushnil(L);
    return 1;
}

static int convert_decimal(lua_State *L) {
    size_t len, digits = 0;
    const char *text = lua_tolstring(L, 1, &len);
    int64_t whole = 0;
    while (digits < EXACT_DIGITS_MAX && text[digits] >= '0' && text[digits] <= '9')
        whole = whole * 10 + (text[digits++] - '0');
    if (likely(digits == len && len > 0)) {
        lua_pushnumber(L, (double)whole);
        return 1;
    }
    /* LuaJIT is faster than strtod, and agrees with it on decimal fractions. */
    int valid = 0;
    double n = text[digits] == '.' ? lua_tonumberx(L, 1, &valid) : 0;
    if (valid) {
        lua_pushnumber(L, n);
        return 1;
    }
    return convert_numeral(L, text, 10);
}

static int base_tonumber(lua_State *L) {
    int count = lua_gettop(L);
    if (unlikely(count > 1)) {
        lua_Integer base = luaL_optinteger(L, 2, 10);
        if (base != 10) return convert_numeral(L, luaL_checkstring(L, 1), base);
        lua_settop(L, 1);
    }
    switch (lua_type(L, 1)) {
    case LUA_TSTRING: return convert_decimal(L);
    case LUA_TNUMBER:
    case LUA_TNIL: return 1;
    case LUA_TBOOLEAN: lua_pushnil(L); return 1;
    default: return call_builtin(L); /* it also converts 1LL */
    }
}

/* --- tostring --- */

/* Whether `n` may lie exactly between two numbers of 14 digits. It then has 15 digits, and so at most 21
 * binary places. */
static bool may_be_tie(double n) {
    double scaled = fabs(n) * 0x1p21;
    if (!(scaled < 0x1p63)) return fabs(n) < 1e17;
    if (scaled != (double)(int64_t)scaled) return false;
    int places = 21 - __builtin_ctzll((uint64_t)scaled | 1 << 21);
    double digits = fabs(n);
    while (places-- > 0)
        digits *= 10;
    return digits >= 1e14;
}

void lib_number_to_string(lua_State *L, int index) {
    double n = lua_tonumber(L, index);
    char text[NUM_DOUBLE_CHARS_MAX];
    if (fabs(n) < 1e14 && n == (double)(int64_t)n && n != 0)
        lua_pushlstring(L, text, num_format_int64(text, (int64_t)n));
    else if (may_be_tie(n))
        lua_pushlstring(L, text, (size_t)snprintf(text, sizeof(text), "%.14g", n));
    else {
        lua_pushnumber(L, n);
        lua_tolstring(L, -1, NULL);
    }
}

static int base_tostring(lua_State *L) {
    switch (lua_type(L, 1)) {
    case LUA_TNUMBER: lib_number_to_string(L, 1); return 1;
    case LUA_TSTRING: lua_settop(L, 1); return 1;
    default: return call_builtin(L);
    }
}

void lib_number_open(lua_State *L) {
    lua_getfield(L, LUA_GLOBALSINDEX, "tonumber");
    lua_pushcclosure(L, base_tonumber, 1);
    lua_setfield(L, -2, "tonumber");
    lua_getfield(L, LUA_GLOBALSINDEX, "tostring");
    lua_pushcclosure(L, base_tostring, 1);
    lua_setfield(L, -2, "tostring");
}
