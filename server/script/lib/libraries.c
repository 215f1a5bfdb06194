/* Builds the sandbox (see libraries.h).
 *
 *      LuaJIT's globals ── allow-list ──► our table of globals ── read-only view ──► scripts
 *
 * The allowed names are those of Redis 8.8: a global that Redis lacks does not exist here either. */
#include "server/script/lib/libraries.h"
#include "server/script/lua/frozen.h"
#include "server/script/lua/source.h"
#include <luajit-2.1/lualib.h>

static const char *const base_names[] = {"assert", "error", "gcinfo", "ipairs",   "rawequal",
                                         "select", "type",  "unpack", "_VERSION", NULL};
static const char *const string_names[] = {"char", "dump", "len", "lower", "reverse", "upper", NULL};
static const char *const table_names[] = {"concat", "foreachi", "getn", "maxn", NULL};
static const char *const math_names[] = {"abs",   "acos",  "asin", "atan",  "atan2", "ceil",  "cos",
                                         "cosh",  "deg",   "exp",  "floor", "fmod",  "frexp", "huge",
                                         "ldexp", "log10", "max",  "min",   "modf",  "pi",    "pow",
                                         "rad",   "sin",   "sinh", "sqrt",  "tan",   "tanh",  NULL};
static const char *const bit_names[] = {"arshift", "band", "bnot", "bor",    "bswap", "bxor",
                                        "lshift",  "rol",  "ror",  "rshift", "tobit", NULL};
static const char *const coroutine_names[] = {"create", "resume", "running", "status", "wrap", "yield", NULL};
static const char *const os_names[] = {"clock", NULL};

static const char globals_key; /* its address is the key of the registry */

void libraries_push_globals(lua_State *L) {
    lua_pushlightuserdata(L, (void *)&globals_key);
    lua_rawget(L, LUA_REGISTRYINDEX);
}

void libraries_add_global(lua_State *L, const char *name) {
    frozen_make(L);
    libraries_push_globals(L);
    lua_insert(L, -2);
    lua_setfield(L, -2, name);
    lua_pop(L, 1);
}

void libraries_alias_server(lua_State *L) {
    lua_getfield(L, -1, "redis");
    lua_setfield(L, -2, "server");
}

/* Copies the named fields of the table below the top into the one on top. */
static void copy(lua_State *L, const char *const *names) {
    for (; *names; names++) {
        lua_getfield(L, -2, *names);
        lua_setfield(L, -2, *names);
    }
}

/* Pushes a new table with the named functions of a LuaJIT library. */
static void push_library(lua_State *L, const char *name, const char *const *names) {
    lua_getfield(L, LUA_GLOBALSINDEX, name);
    lua_newtable(L);
    copy(L, names);
    lua_remove(L, -2);
}

static void open(lua_State *L, lua_CFunction opens, const char *name) {
    lua_pushcfunction(L, opens);
    lua_pushstring(L, name);
    lua_call(L, 1, 0);
}

/* Makes method calls such as s:rep(3) use a copy of the string library on top of the stack. The copy also
 * holds the helpers of compiled code. */
static void set_string_methods(lua_State *L) {
    int library = lua_gettop(L);
    lua_pushliteral(L, "");
    lua_getmetatable(L, -1);
    lua_newtable(L);
    for (lua_pushnil(L); lua_next(L, library);) {
        lua_pushvalue(L, -2);
        lua_insert(L, -2);
        lua_rawset(L, -4);
    }
    source_open_helpers(L);
    lua_setfield(L, -2, "__index");
    lua_pop(L, 2);
}

static int missing(lua_State *L) {
    lua_pushvalue(L, 2);
    const char *name = lua_tostring(L, -1);
    return luaL_error(L, "Script attempted to access nonexistent global variable '%s'", name ? name : "?");
}

void libraries_forbid_missing(lua_State *L) {
    lua_createtable(L, 0, 1);
    lua_pushcfunction(L, missing);
    lua_setfield(L, -2, "__index");
    lua_setmetatable(L, -2);
}

static void open_base(lua_State *L) {
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    libraries_push_globals(L);
    copy(L, base_names);
    lib_base_open(L);
    lib_number_open(L);
    lua_pop(L, 2);
}

/* Makes the read-only view the globals of all functions that are created from now on. */
static void seal(lua_State *L) {
    libraries_push_globals(L);
    libraries_forbid_missing(L);
    lua_pushvalue(L, -1);
    frozen_make(L);
    lua_pushvalue(L, -1);
    lua_setfield(L, -3, "_G");
    lua_replace(L, LUA_GLOBALSINDEX);
    lua_pop(L, 1);
}

void libraries_open(lua_State *L) {
    open(L, luaopen_base, "");
    open(L, luaopen_table, LUA_TABLIBNAME);
    open(L, luaopen_string, LUA_STRLIBNAME);
    open(L, luaopen_math, LUA_MATHLIBNAME);
    open(L, luaopen_bit, LUA_BITLIBNAME);
    open(L, luaopen_os, LUA_OSLIBNAME);
    lua_pushlightuserdata(L, (void *)&globals_key);
    lua_newtable(L);
    lua_rawset(L, LUA_REGISTRYINDEX);
    push_library(L, "string", string_names);
    lib_string_open(L);
    set_string_methods(L);
    libraries_add_global(L, "string");
    open_base(L); /* after `string`, which getmetatable('') refers to */
    push_library(L, "table", table_names);
    lib_table_open(L);
    libraries_add_global(L, "table");
    push_library(L, "math", math_names);
    lib_math_open(L);
    libraries_add_global(L, "math");
    push_library(L, "bit", bit_names);
    lib_bit_open(L);
    libraries_add_global(L, "bit");
    push_library(L, "coroutine", coroutine_names);
    lib_coroutine_open(L);
    libraries_add_global(L, "coroutine");
    push_library(L, "os", os_names);
    libraries_add_global(L, "os");
    lib_cjson_open(L);
    libraries_add_global(L, "cjson");
    lib_cmsgpack_open(L);
    libraries_add_global(L, "cmsgpack");
    lib_struct_open(L);
    libraries_add_global(L, "struct");
    seal(L);
}
