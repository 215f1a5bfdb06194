/* cmsgpack: MessagePack, compatible with lua-cmsgpack 0.4.
 *
 *      pack      numbers in their smallest form, strings as str, tables with keys 1 … n as arrays,
 *                other tables as maps
 *      unpack    all values of a string, or some of them and the offset of the next
 *
 * Tables nested deeper than 16 levels are packed as nil, as are values of other types. */
#include "server/script/lib/libraries.h"
#include "server/script/lib/order.h"
#include "server/script/lua/text.h"
#include "server/script/lua/vm.h"
#include <math.h>

#define NESTING_MAX 16

/* --- packing --- */

/* Writes a type byte and a big-endian number of `bytes` bytes. */
static void put_head(struct text *out, unsigned char type, uint64_t n, int bytes) {
    char *at = text_reserve(out, (size_t)bytes + 1);
    *at++ = (char)type;
    for (int i = bytes - 1; i >= 0; i--)
        *at++ = (char)(n >> (8 * i));
    out->len += (size_t)bytes + 1;
}

static void put_string(struct text *out, const char *s, size_t len) {
    if (len < 32)
        text_char(out, (char)(0xA0 | len));
    else if (len <= 0xFF)
        put_head(out, 0xD9, len, 1);
    else if (len <= 0xFFFF)
        put_head(out, 0xDA, len, 2);
    else
        put_head(out, 0xDB, len, 4);
    text_add(out, s, len);
}

static void put_integer(struct text *out, int64_t n) {
    if (n >= 0) {
        if (n <= 127)
            text_char(out, (char)n);
        else if (n <= 0xFF)
            put_head(out, 0xCC, (uint64_t)n, 1);
        else if (n <= 0xFFFF)
            put_head(out, 0xCD, (uint64_t)n, 2);
        else if (n <= 0xFFFFFFFFll)
            put_head(out, 0xCE, (uint64_t)n, 4);
        else
            put_head(out, 0xCF, (uint64_t)n, 8);
    } else if (n >= -32) {
        text_char(out, (char)n);
    } else if (n >= INT8_MIN) {
        put_head(out, 0xD0, (uint64_t)n, 1);
    } else if (n >= INT16_MIN) {
        put_head(out, 0xD1, (uint64_t)n, 2);
    } else if (n >= INT32_MIN) {
        put_head(out, 0xD2, (uint64_t)n, 4);
    } else {
        put_head(out, 0xD3, (uint64_t)n, 8);
    }
}

static void put_number(struct text *out, double n) {
    if (n >= -0x1p63 && n < 0x1p63 && n == (double)(int64_t)n) {
        put_integer(out, (int64_t)n);
        return;
    }
    float small = (float)n;
    uint64_t bits = 0;
    if ((double)small == n) {
        uint32_t bits32;
        memcpy(&bits32, &small, sizeof(bits32));
        put_head(out, 0xCA, bits32, 4);
    } else {
        memcpy(&bits, &n, sizeof(bits));
        put_head(out, 0xCB, bits, 8);
    }
}

/* Whether the keys are exactly 1 … n. An empty table is an array. */
static bool is_array(lua_State *L) {
    double max = 0, count = 0;
    for (lua_pushnil(L); lua_next(L, -2); count++) {
        lua_pop(L, 1);
        double key = lua_type(L, -1) == LUA_TNUMBER ? lua_tonumber(L, -1) : 0;
        if (key <= 0 || floor(key) != key) {
            lua_pop(L, 1);
            return false;
        }
        if (key > max) max = key;
    }
    return max == count;
}

static void put_top(lua_State *L, struct text *out, int level);

static void put_array(lua_State *L, struct text *out, int level) {
    size_t len = lua_objlen(L, -1);
    if (len <= 15)
        text_char(out, (char)(0x90 | len));
    else if (len <= 0xFFFF)
        put_head(out, 0xDC, len, 2);
    else
        put_head(out, 0xDD, len, 4);
    for (size_t i = 1; i <= len; i++) {
        lua_rawgeti(L, -1, (int)i);
        put_top(L, out, level + 1);
    }
}

static void put_map(lua_State *L, struct text *out, int level) {
    size_t len = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1))
        len++;
    if (len <= 15)
        text_char(out, (char)(0x80 | len));
    else if (len <= 0xFFFF)
        put_head(out, 0xDE, len, 2);
    else
        put_head(out, 0xDF, len, 4);
    struct order order;
    int table = lua_gettop(L);
    if (order_begin(&order, L)) {
        for (int i = 0; i < order.count; i++) {
            order_push(&order, L, table, i);
            lua_insert(L, -2);
            put_top(L, out, level + 1);
            put_top(L, out, level + 1);
        }
        lua_pop(L, 1);
        return;
    }
    lua_pop(L, 1);
    for (lua_pushnil(L); lua_next(L, -2);) {
        lua_pushvalue(L, -2);
        put_top(L, out, level + 1);
        put_top(L, out, level + 1);
    }
}

/* Pops and packs the top value. */
static void put_top(lua_State *L, struct text *out, int level) {
    vm_tick(L);
    luaL_checkstack(L, 6, "in function lua_cmsgpack pack");
    switch (lua_type(L, -1)) {
    case LUA_TSTRING: {
        size_t len;
        const char *s = lua_tolstring(L, -1, &len);
        put_string(out, s, len);
        break;
    }
    case LUA_TBOOLEAN: text_char(out, (char)(lua_toboolean(L, -1) ? 0xC3 : 0xC2)); break;
    case LUA_TNUMBER: put_number(out, lua_tonumber(L, -1)); break;
    case LUA_TTABLE:
        if (level == NESTING_MAX)
            text_char(out, (char)0xC0);
        else if (is_array(L))
            put_array(L, out, level);
        else
            put_map(L, out, level);
        break;
    default: text_char(out, (char)0xC0);
    }
    lua_pop(L, 1);
}

static int msgpack_pack(lua_State *L) {
    int count = lua_gettop(L);
    struct text out;
    if (count == 0) return luaL_argerror(L, 0, "MessagePack pack needs input.");
    text_begin(&out, L);
    for (int i = 1; i <= count; i++) {
        lua_pushvalue(L, i);
        put_top(L, &out, 0);
    }
    text_push(&out);
    return 1;
}

/* --- unpacking --- */

struct input {
    lua_State *L;
    const unsigned char *at, *end;
};

static void need(struct input *in, uint64_t bytes) {
    if ((uint64_t)(in->end - in->at) < bytes) luaL_error(in->L, "Missing bytes in input.");
}

static uint64_t take(struct input *in, int bytes) {
    uint64_t n = 0;
    need(in, (uint64_t)bytes);
    for (int i = 0; i < bytes; i++)
        n = n << 8 | *in->at++;
    return n;
}

static void push_next(struct input *in);

static void push_string(struct input *in, uint64_t len) {
    need(in, len);
    lua_pushlstring(in->L, (const char *)in->at, (size_t)len);
    in->at += len;
}

static void push_array(struct input *in, uint64_t len) {
    lua_newtable(in->L);
    for (uint64_t i = 1; i <= len; i++) {
        push_next(in);
        lua_rawseti(in->L, -2, (int)i);
    }
}

static void push_map(struct input *in, uint64_t len) {
    lua_newtable(in->L);
    for (uint64_t i = 0; i < len; i++) {
        push_next(in);
        push_next(in);
        lua_settable(in->L, -3);
    }
}

static void push_float(struct input *in, int bytes) {
    uint64_t bits = take(in, bytes);
    double n;
    if (bytes == 4) {
        uint32_t bits32 = (uint32_t)bits;
        float small;
        memcpy(&small, &bits32, sizeof(small));
        n = (double)small;
    } else {
        memcpy(&n, &bits, sizeof(n));
    }
    lua_pushnumber(in->L, n);
}

static void push_next(struct input *in) {
    lua_State *L = in->L;
    vm_tick(L);
    vm_check_stack(L);
    luaL_checkstack(L, 6, "too many return values at once; use unpack_one or unpack_limit instead.");
    unsigned char type = (unsigned char)take(in, 1);
    switch (type) {
    case 0xC0: lua_pushnil(L); return;
    case 0xC2:
    case 0xC3: lua_pushboolean(L, type == 0xC3); return;
    case 0xCA: push_float(in, 4); return;
    case 0xCB: push_float(in, 8); return;
    case 0xCC: lua_pushnumber(L, (double)take(in, 1)); return;
    case 0xCD: lua_pushnumber(L, (double)take(in, 2)); return;
    case 0xCE: lua_pushnumber(L, (double)take(in, 4)); return;
    case 0xCF: lua_pushnumber(L, (double)(int64_t)take(in, 8)); return; /* signed, as in lua-cmsgpack */
    case 0xD0: lua_pushnumber(L, (int8_t)take(in, 1)); return;
    case 0xD1: lua_pushnumber(L, (int16_t)take(in, 2)); return;
    case 0xD2: lua_pushnumber(L, (int32_t)take(in, 4)); return;
    case 0xD3: lua_pushnumber(L, (double)(int64_t)take(in, 8)); return;
    case 0xD9: push_string(in, take(in, 1)); return;
    case 0xDA: push_string(in, take(in, 2)); return;
    case 0xDB: push_string(in, take(in, 4)); return;
    case 0xDC: push_array(in, take(in, 2)); return;
    case 0xDD: push_array(in, take(in, 4)); return;
    case 0xDE: push_map(in, take(in, 2)); return;
    case 0xDF: push_map(in, take(in, 4)); return;
    default: break;
    }
    if (type < 0x80 || type >= 0xE0)
        lua_pushnumber(L, (int8_t)type);
    else if (type < 0x90)
        push_map(in, type & 15);
    else if (type < 0xA0)
        push_array(in, type & 15);
    else if (type < 0xC0)
        push_string(in, type & 31);
    else
        luaL_error(L, "Bad data format in input.");
}

/* Unpacks up to `limit` values (0: all) from `offset`. With a limit, the first result is the offset of the
 * next value, or -1. */
static int unpack_some(lua_State *L, int limit, int offset) {
    size_t len;
    const char *s = luaL_checklstring(L, 1, &len);
    if (offset < 0 || limit < 0)
        return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", offset,
                          (int)len);
    if ((size_t)offset > len)
        return luaL_error(L, "Start offset %d greater than input length %d.", offset, (int)len);
    struct input in = {L, (const unsigned char *)s + offset, (const unsigned char *)s + len};
    lua_settop(L, 1);
    int count = 0;
    if (limit) lua_pushnil(L);
    for (; in.at < in.end && (limit == 0 || count < limit); count++)
        push_next(&in);
    if (limit == 0) return count;
    lua_pushinteger(L, in.at == in.end ? -1 : (const char *)in.at - s);
    lua_replace(L, 2);
    return count + 1;
}

static int msgpack_unpack(lua_State *L) {
    return unpack_some(L, 0, 0);
}
static int msgpack_unpack_one(lua_State *L) {
    return unpack_some(L, 1, luaL_optint(L, 2, 0));
}
static int msgpack_unpack_limit(lua_State *L) {
    int limit = luaL_checkint(L, 2);
    return unpack_some(L, limit, luaL_optint(L, 3, 0));
}

void lib_cmsgpack_open(lua_State *L) {
    static const luaL_Reg functions[] = {{"pack", msgpack_pack},
                                         {"unpack", msgpack_unpack},
                                         {"unpack_one", msgpack_unpack_one},
                                         {"unpack_limit", msgpack_unpack_limit},
                                         {NULL, NULL}};
    lua_newtable(L);
    luaL_register(L, NULL, functions);
    lua_pushliteral(L, "cmsgpack");
    lua_setfield(L, -2, "_NAME");
    lua_pushliteral(L, "lua-cmsgpack 0.4.0");
    lua_setfield(L, -2, "_VERSION");
}
