/* The cjson library. The functions of an instance share its settings as their first upvalue. All functions
 * for settings are one C function, whose arguments and results are consecutive rows of `rows`. */
#include "server/script/lib/json.h"
#include "server/script/lib/libraries.h"
#include "server/script/lua/frozen.h"
#include <limits.h>
#include <luajit-2.1/lauxlib.h>

static const char *const switch_words[] = {"off", "on", NULL};
static const char *const nonfinite_words[] = {"off", "on", "null", NULL};

static const struct row {
    const char *function; /* NULL: a further argument of the function above */
    int initial, min, max;
    const char *const *words; /* NULL: a number from `min` to `max` */
} rows[CJSON_SETTINGS] = {
    [CJSON_SPARSE_AS_OBJECT] = {"encode_sparse_array", CJSON_OFF, .words = switch_words},
    [CJSON_SPARSE_RATIO] = {NULL, 2, .min = 0, .max = INT_MAX},
    [CJSON_SPARSE_SAFE_LENGTH] = {NULL, 10, .min = 0, .max = INT_MAX},
    [CJSON_ENCODE_DEPTH_MAX] = {"encode_max_depth", 1000, .min = 1, .max = INT_MAX},
    [CJSON_ENCODE_DIGITS] = {"encode_number_precision", 14, .min = 1, .max = 14},
    [CJSON_ENCODE_NONFINITE] = {"encode_invalid_numbers", CJSON_OFF, .words = nonfinite_words},
    [CJSON_KEEP_BUFFER] = {"encode_keep_buffer", CJSON_ON, .words = switch_words},
    [CJSON_DECODE_DEPTH_MAX] = {"decode_max_depth", 1000, .min = 1, .max = INT_MAX},
    [CJSON_DECODE_LAX_NUMBERS] = {"decode_invalid_numbers", CJSON_ON, .words = switch_words},
    [CJSON_DECODE_MARKS_ARRAYS] = {"decode_array_with_array_mt", CJSON_OFF, .words = switch_words},
};

static int *settings_of(lua_State *L) {
    return lua_touserdata(L, lua_upvalueindex(1));
}

static int read_setting(lua_State *L, int arg, const struct row *row) {
    if (row->words)
        return lua_isboolean(L, arg) ? lua_toboolean(L, arg) : luaL_checkoption(L, arg, NULL, row->words);
    lua_Integer value = luaL_checkinteger(L, arg);
    if (value >= row->min && value <= row->max) return (int)value;
    /* Redis's message always names the first argument. */
    return luaL_argerror(L, 1, lua_pushfstring(L, "expected integer between %d and %d", row->min, row->max));
}

/* The second upvalue is the function's first row. */
static int configure(lua_State *L) {
    int *settings = settings_of(L), given = lua_gettop(L);
    int first = (int)lua_tointeger(L, lua_upvalueindex(2)), count = 1;
    while (first + count < CJSON_SETTINGS && !rows[first + count].function)
        count++;
    luaL_argcheck(L, given <= count, count + 1, "found too many arguments");
    for (int i = 0; i < given; i++)
        if (!lua_isnil(L, i + 1)) settings[first + i] = read_setting(L, i + 1, &rows[first + i]);
    for (int i = first; i < first + count; i++) {
        if (!rows[i].words)
            lua_pushinteger(L, settings[i]);
        else if (settings[i] == CJSON_AS_NULL)
            lua_pushliteral(L, "null");
        else
            lua_pushboolean(L, settings[i]);
    }
    return count;
}

static int encode(lua_State *L) {
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    cjson_encode(L, settings_of(L));
    return 1;
}

static int decode(lua_State *L) {
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    cjson_decode(L, settings_of(L), lua_upvalueindex(2));
    return 1;
}

static int new_instance(lua_State *L) {
    lib_cjson_open(L);
    return 1;
}

void lib_cjson_open(lua_State *L) {
    lua_createtable(L, 0, 16);
    int library = lua_gettop(L);
    int *settings = lua_newuserdata(L, CJSON_SETTINGS * sizeof(*settings));
    for (int i = 0; i < CJSON_SETTINGS; i++) {
        settings[i] = rows[i].initial;
        if (!rows[i].function) continue;
        lua_pushvalue(L, -1);
        lua_pushinteger(L, i);
        lua_pushcclosure(L, configure, 2);
        lua_setfield(L, library, rows[i].function);
    }
    lua_newtable(L); /* the metatable of decoded arrays */
    lua_pushboolean(L, true);
    lua_setfield(L, -2, CJSON_ARRAY_MARK);
    frozen_make(L);
    luaL_setfuncs(L, (const luaL_Reg[]){{"encode", encode}, {"decode", decode}, {"new", new_instance}, {0}},
                  2);
    lua_pushlightuserdata(L, NULL);
    lua_setfield(L, library, "null");
    lua_pushliteral(L, "cjson");
    lua_setfield(L, library, "_NAME");
    lua_pushliteral(L, "2.1.0");
    lua_setfield(L, library, "_VERSION");
}
