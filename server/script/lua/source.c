/* Loads source text (see source.h).
 *
 *      text ─► rewrite_escapes ─► rewrite_code ─► LuaJIT's parser, in pieces */
#include "server/script/lua/source.h"
#include "server/script/lua/fresh_stack.h"
#include "server/script/lua/rewrite.h"

#define PIECE_BYTES 4096 /* parsed between two checks for an interrupt */

/* --- the helpers of rewritten code --- */

/* Replaces the arguments by a table of them, with exactly one array slot for each. */
static void pack_arguments(lua_State *L, int count, int fields) {
    lua_createtable(L, count, fields);
    lua_insert(L, 1);
    for (int i = count; i > 0; i--)
        lua_rawseti(L, 1, i);
}

static int list_helper(lua_State *L) {
    pack_arguments(L, lua_gettop(L), 0);
    return 1;
}

static int arg_helper(lua_State *L) {
    int count = lua_gettop(L);
    pack_arguments(L, count, 1);
    lua_pushinteger(L, count);
    lua_setfield(L, 1, "n");
    return 1;
}

void source_open_helpers(lua_State *L) {
    static const luaL_Reg helpers[] = {{REWRITE_LIST_HELPER, list_helper},
                                       {REWRITE_ARG_HELPER, arg_helper},
                                       {REWRITE_STACK_HELPER, fresh_stack_try},
                                       {NULL, NULL}};
    luaL_register(L, NULL, helpers);
}

/* --- parsing --- */

struct reader {
    struct slice rest;
    bool needs_space;
};

static const char *read_piece(lua_State *L, void *owner, size_t *len) {
    struct reader *r = owner;
    if (r->needs_space) {
        r->needs_space = false;
        *len = 1;
        return " ";
    }
    vm_tick(L);
    const char *piece = r->rest.ptr;
    *len = r->rest.len < PIECE_BYTES ? r->rest.len : PIECE_BYTES;
    if (*len) r->rest = (struct slice){piece + *len, r->rest.len - *len};
    return piece;
}

/* LuaJIT skips a first line that starts with #, which Lua 5.1 does only in files. A leading space prevents
 * that, and changes no error message. */
static int parse(lua_State *L, struct slice text, const char *name) {
    struct reader r = {text, text.len > 0 && text.ptr[0] == '#'};
    return lua_loadx(L, read_piece, &r, name, "t");
}

/* Returns a status of lua_load, or -1 with nothing pushed if a control structure is too long.
 *
 * If the rewritten text does not compile, it is tried with fewer rules: the list helper needs more registers
 * than a constructor, and a syntax error must quote the text that the user wrote. */
static int rewrite_and_parse(lua_State *L, struct slice text, const char *name, unsigned rules) {
    const unsigned attempts[] = {rules, rules & REWRITE_ARG};
    for (size_t i = 0; i < sizeof(attempts) / sizeof(attempts[0]); i++) {
        struct buf code = {0};
        enum rewrite_result result = rewrite_code(text, attempts[i], &code);
        if (result == REWRITE_TOO_LONG) return -1;
        if (result == REWRITE_UNCHANGED) break;
        int status = parse(L, buf_slice(&code), name);
        buf_deinit(&code);
        if (status != LUA_ERRSYNTAX) return status;
        lua_pop(L, 1);
    }
    return parse(L, text, name);
}

int source_load(lua_State *L, struct slice text, const char *name, bool is_script) {
    struct buf unescaped = {0};
    if (rewrite_escapes(text, &unescaped)) text = buf_slice(&unescaped);
    int status = rewrite_and_parse(L, text, name, is_script ? REWRITE_ALL : REWRITE_ALL & ~REWRITE_RETURNS);
    buf_deinit(&unescaped);
    if (status >= 0) return status;
    lua_pushliteral(L, "control structure too long");
    return LUA_ERRSYNTAX;
}
