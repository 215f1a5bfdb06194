/* cjson: its functions and settings, as those of lua-cjson 2.1. */
#include "server/script/lib/json.h"
#include "server/script/lib/libraries.h"
#include "server/script/lua/vm.h"
#include <limits.h>

static const struct json_settings defaults = {.sparse_ratio = 2,
                                              .sparse_safe = 10,
                                              .encode_depth_max = 1000,
                                              .decode_depth_max = 1000,
                                              .precision = 14,
                                              .keep_buffer = 1,
                                              .decode_invalid = 1};

static struct json_settings *settings_of(lua_State *L) {
    return lua_touserdata(L, lua_upvalueindex(1));
}

static int cjson_encode(lua_State *L) {
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    json_encode(L, settings_of(L), 1);
    return 1;
}

static int cjson_decode(lua_State *L) {
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    luaL_checkstring(L, 1);
    json_decode(L, settings_of(L), 1);
    return 1;
}

/* --- settings: each function applies its arguments and returns the current values --- */

static struct json_settings *changing(lua_State *L, int arguments_max) {
    luaL_argcheck(L, lua_gettop(L) <= arguments_max, arguments_max + 1, "found too many arguments");
    while (lua_gettop(L) < arguments_max)
        lua_pushnil(L);
    return settings_of(L);
}

static void change_int(lua_State *L, int arg, int *setting, int min, int max) {
    if (!lua_isnil(L, arg)) {
        lua_Integer value = luaL_checkinteger(L, arg);
        const char *text = lua_pushfstring(L, "expected integer between %d and %d", min, max);
        luaL_argcheck(L, min <= value && value <= max, arg, text);
        lua_pop(L, 1);
        *setting = (int)value;
    }
    lua_pushinteger(L, *setting);
}

static void change_word(lua_State *L, int arg, int *setting, const char *const *words) {
    if (lua_isboolean(L, arg))
        *setting = lua_toboolean(L, arg);
    else if (!lua_isnil(L, arg))
        *setting = luaL_checkoption(L, arg, NULL, words);
    if (*setting <= 1)
        lua_pushboolean(L, *setting);
    else
        lua_pushstring(L, words[*setting]);
}

static const char *const off_on[] = {"off", "on", NULL}, *const off_on_null[] = {"off", "on", "null", NULL};

static int encode_sparse_array(lua_State *L) {
    struct json_settings *s = changing(L, 3);
    change_word(L, 1, &s->sparse_convert, off_on);
    change_int(L, 2, &s->sparse_ratio, 0, INT_MAX);
    change_int(L, 3, &s->sparse_safe, 0, INT_MAX);
    return 3;
}

static int encode_max_depth(lua_State *L) {
    change_int(L, 1, &changing(L, 1)->encode_depth_max, 1, INT_MAX);
    return 1;
}

static int decode_max_depth(lua_State *L) {
    change_int(L, 1, &changing(L, 1)->decode_depth_max, 1, INT_MAX);
    return 1;
}

static int encode_number_precision(lua_State *L) {
    change_int(L, 1, &changing(L, 1)->precision, 1, 14);
    return 1;
}

/* No buffer is kept; the setting is only stored. */
static int encode_keep_buffer(lua_State *L) {
    change_word(L, 1, &changing(L, 1)->keep_buffer, off_on);
    return 1;
}

static int encode_invalid_numbers(lua_State *L) {
    change_word(L, 1, &changing(L, 1)->encode_invalid, off_on_null);
    return 1;
}

static int decode_invalid_numbers(lua_State *L) {
    change_word(L, 1, &changing(L, 1)->decode_invalid, off_on);
    return 1;
}

static int decode_array_with_array_mt(lua_State *L) {
    change_word(L, 1, &changing(L, 1)->marks_arrays, off_on);
    return 1;
}

static int cjson_new(lua_State *L) {
    lib_cjson_open(L);
    return 1;
}

void lib_cjson_open(lua_State *L) {
    static const luaL_Reg functions[] = {{"encode", cjson_encode},
                                         {"decode", cjson_decode},
                                         {"encode_sparse_array", encode_sparse_array},
                                         {"encode_max_depth", encode_max_depth},
                                         {"decode_max_depth", decode_max_depth},
                                         {"encode_number_precision", encode_number_precision},
                                         {"encode_keep_buffer", encode_keep_buffer},
                                         {"encode_invalid_numbers", encode_invalid_numbers},
                                         {"decode_invalid_numbers", decode_invalid_numbers},
                                         {"decode_array_with_array_mt", decode_array_with_array_mt},
                                         {"new", cjson_new},
                                         {NULL, NULL}};
    lua_newtable(L);
    struct json_settings *settings = lua_newuserdata(L, sizeof(*settings));
    *settings = defaults;
    for (const luaL_Reg *f = functions; f->name; f++) {
        lua_pushvalue(L, -1);
        lua_pushcclosure(L, f->func, 1);
        lua_setfield(L, -3, f->name);
    }
    lua_pop(L, 1);
    lua_pushlightuserdata(L, NULL);
    lua_setfield(L, -2, "null");
    lua_pushliteral(L, "cjson");
    lua_setfield(L, -2, "_NAME");
    lua_pushliteral(L, "2.1.0");
    lua_setfield(L, -2, "_VERSION");
}
