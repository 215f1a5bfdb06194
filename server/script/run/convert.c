/* Conversion between RESP and Lua values (see convert.h). Both directions recurse into nested values, as deep
 * as the Lua stack allows. */
#include "server/script/run/convert.h"
#include "common/base/buf.h"
#include "common/base/panic.h"
#include "common/resp/resp_reply.h"
#include "server/script/lua/traversal.h"
#include "server/script/lua/vm.h"
#include <stdlib.h>

#define COUNTED "ignore_error_stats_update" /* Redis's name for this field, which scripts can see */

/* --- from replies --- */

static void push_next(lua_State *L, const char **at, const char *end);

static void push_text(lua_State *L, struct slice text) {
    lua_pushlstring(L, text.ptr, text.len);
}

/* {key = text} */
static void push_tagged(lua_State *L, const char *key, struct slice text) {
    lua_createtable(L, 0, 1);
    push_text(L, text);
    lua_setfield(L, -2, key);
}

void convert_push_error(lua_State *L, struct slice text, bool counted) {
    if (text.len && text.ptr[0] == '-') {
        text.ptr++;
        text.len--;
    }
    push_tagged(L, "err", text);
    if (!counted) return;
    lua_pushboolean(L, 1);
    lua_setfield(L, -2, COUNTED);
}

static int size_hint(int64_t count) { /* a table size hint; our own replies can be trusted */
    return count > INT32_MAX / 64 ? INT32_MAX / 64 : (int)count;
}

static void push_array(lua_State *L, const char **at, const char *end, int64_t count) {
    lua_createtable(L, size_hint(count), 0);
    for (int64_t i = 1; i <= count; i++) {
        push_next(L, at, end);
        lua_rawseti(L, -2, (int)i);
    }
}

/* {map = {…}} or {set = {member = true, …}} */
static void push_pairs(lua_State *L, const char **at, const char *end, const struct resp_token *token) {
    bool map = token->type == '%';
    int64_t pairs = map ? token->count / 2 : token->count;
    lua_createtable(L, 0, 1);
    lua_createtable(L, 0, size_hint(pairs));
    for (int64_t i = 0; i < pairs; i++) {
        push_next(L, at, end);
        if (map)
            push_next(L, at, end);
        else
            lua_pushboolean(L, 1);
        if (lua_isnil(L, -2))
            lua_pop(L, 2); /* not a valid table key */
        else
            lua_rawset(L, -3);
    }
    lua_setfield(L, -2, map ? "map" : "set");
}

static void push_verbatim(lua_State *L, struct slice text) {
    lua_createtable(L, 0, 1);
    push_tagged(L, "string", text);
    lua_pushlstring(L, text.ptr - 4, 3);
    lua_setfield(L, -2, "format");
    lua_setfield(L, -2, "verbatim_string");
}

static void push_double(lua_State *L, struct slice text) {
    char digits[64];
    size_t len = text.len < sizeof(digits) - 1 ? text.len : sizeof(digits) - 1;
    memcpy(digits, text.ptr, len);
    digits[len] = 0;
    lua_createtable(L, 0, 1);
    lua_pushnumber(L, strtod(digits, NULL));
    lua_setfield(L, -2, "double");
}

static void push_next(lua_State *L, const char **at, const char *end) {
    struct resp_token token;
    luaL_checkstack(L, 6, "a reply is nested too deeply");
    vm_check_stack(L);
    bool to_integer = resp_token_next(at, end, &token);
    while (to_integer && token.type == '|') { /* attributes are not shown to scripts */
        for (int64_t i = 0; i < token.count; i++)
            resp_value_skip(at, end);
        to_integer = resp_token_next(at, end, &token);
    }
    must(to_integer);
    switch (token.type) {
    case ':': lua_pushnumber(L, (lua_Number)token.count); break;
    case '+': push_tagged(L, "ok", token.text); break;
    case '-': convert_push_error(L, token.text, true); break;
    case '_': lua_pushnil(L); break;
    case '#': lua_pushboolean(L, token.count != 0); break;
    case ',': push_double(L, token.text); break;
    case '(': push_tagged(L, "big_number", token.text); break;
    case '=': push_verbatim(L, token.text); break;
    case '%':
    case '~': push_pairs(L, at, end, &token); break;
    case '$':
        if (token.null)
            lua_pushboolean(L, 0);
        else
            push_text(L, token.text);
        break;
    default:
        if (token.null)
            lua_pushboolean(L, 0);
        else
            push_array(L, at, end, token.count);
    }
}

void convert_push_reply(lua_State *L, const char *bytes, const char *end) {
    push_next(L, &bytes, end);
}

/* --- to replies --- */

struct writing {
    lua_State *L;
    struct resp_writer *w;
    int proto;
    void (*fresh_error)(void *owner, const char *code);
    void *owner;
    struct vm *vm;
};

static void write_top(struct writing *to);

/* Called before each element. A table can contain itself or hold the same value many times, so the size of a
 * reply is not bounded by the script's memory. */
static inline void check_progress(const struct writing *to) {
    if (unlikely(to->vm->interrupted)) vm_tick(to->L);
    if (unlikely(to->w->chunk_bytes > to->vm->bytes_max))
        vm_error(to->L, "The script's reply exceeds its memory limit");
}

/* Pushes the field and returns true if it has this type. Otherwise pushes nothing. */
static bool field_is(lua_State *L, const char *name, int type) {
    lua_pushstring(L, name);
    lua_rawget(L, -2);
    if (lua_type(L, -1) == type) return true;
    lua_pop(L, 1);
    return false;
}

bool convert_is_error(lua_State *L) {
    if (!lua_istable(L, -1) || !field_is(L, "err", LUA_TSTRING)) return false;
    lua_pop(L, 1);
    return true;
}

static void write_error(struct writing *to) {
    lua_State *L = to->L;
    resp_error_slice(to->w, slice_of(lua_tostring(L, -1))); /* as in Redis, the text ends at a NUL */
    lua_pop(L, 1);
    bool counted = field_is(L, COUNTED, LUA_TBOOLEAN);
    if (counted)
        lua_pop(L, 1);
    else
        to->fresh_error(to->owner, to->w->error_code);
}

/* For single-line replies: CR and LF are replaced by spaces. */
static void write_line(struct writing *to, void (*write)(struct resp_writer *w, struct slice line)) {
    struct buf line = {0};
    struct slice text;
    text.ptr = lua_tolstring(to->L, -1, &text.len);
    buf_append_slice(&line, text);
    for (size_t i = 0; i < line.len; i++)
        if (line.ptr[i] == '\r' || line.ptr[i] == '\n') line.ptr[i] = ' ';
    write(to->w, buf_slice(&line));
    buf_deinit(&line);
    lua_pop(to->L, 1);
}

static void write_status(struct resp_writer *w, struct slice line) {
    resp_raw(w, "+", 1);
    if (line.len) resp_raw(w, line.ptr, strnlen(line.ptr, line.len)); /* as in Redis, it ends at a NUL */
    resp_raw(w, "\r\n", 2);
}

static void write_big_number(struct resp_writer *w, struct slice line) {
    resp_big_number(w, line.ptr, line.len);
}

static void write_pairs(struct writing *to, bool map) {
    lua_State *L = to->L;
    struct resp_deferred head = resp_deferred(to->w);
    size_t count = 0;
    int table = lua_gettop(L);
    for (lua_pushnil(L); traversal_next(L, table); count++) {
        check_progress(to);
        lua_pushvalue(L, -2); /* a copy, since the traversal needs the key unchanged */
        write_top(to);
        if (map)
            write_top(to);
        else
            lua_pop(L, 1);
    }
    resp_deferred_fill(to->w, head, map ? RESP_MAP : RESP_SET, count);
    lua_pop(L, 1);
}

static bool write_verbatim(struct writing *to) {
    lua_State *L = to->L;
    bool done = false;
    if (field_is(L, "string", LUA_TSTRING)) {
        size_t len, format_len;
        const char *text = lua_tolstring(L, -1, &len);
        lua_insert(L, -2);
        if (field_is(L, "format", LUA_TSTRING)) {
            const char *format = lua_tolstring(L, -1, &format_len);
            char name[4] = "txt";
            if (format_len >= 3) memcpy(name, format, 3);
            resp_verbatim(to->w, text, len, name);
            lua_pop(L, 1);
            done = true;
        }
        lua_remove(L, -2);
    }
    lua_pop(L, 1);
    return done;
}

static void write_array(struct writing *to) {
    lua_State *L = to->L;
    struct resp_deferred head = resp_deferred(to->w);
    size_t count = 0;
    for (;; count++) {
        lua_rawgeti(L, -1, (int)count + 1);
        if (lua_isnil(L, -1)) break;
        check_progress(to);
        write_top(to);
    }
    lua_pop(L, 1);
    resp_deferred_fill(to->w, head, RESP_ARRAY, count);
}

/* Fields are read with raw access, so that no metamethod of the script runs. */
static void write_table(struct writing *to) {
    lua_State *L = to->L;
    if (field_is(L, "err", LUA_TSTRING)) {
        write_error(to);
    } else if (field_is(L, "ok", LUA_TSTRING)) {
        write_line(to, write_status);
    } else if (field_is(L, "double", LUA_TNUMBER)) {
        resp_double(to->w, lua_tonumber(L, -1));
        lua_pop(L, 1);
    } else if (field_is(L, "map", LUA_TTABLE)) {
        write_pairs(to, true);
    } else if (field_is(L, "set", LUA_TTABLE)) {
        write_pairs(to, false);
    } else if (field_is(L, "big_number", LUA_TSTRING)) {
        write_line(to, write_big_number);
    } else if (!field_is(L, "verbatim_string", LUA_TTABLE) || !write_verbatim(to)) {
        write_array(to);
    }
}

/* Values outside the 64-bit range become INT64_MIN, as in the x86 conversion. */
static int64_t to_integer(double n) {
    return n >= -0x1p63 && n < 0x1p63 ? (int64_t)n : INT64_MIN;
}

static void write_top(struct writing *to) {
    lua_State *L = to->L;
    if (!lua_checkstack(L, 4) || (const char *)__builtin_frame_address(0) < to->vm->stack_end) {
        resp_error(to->w, "ERR reached lua stack limit");
        to->fresh_error(to->owner, "ERR");
        lua_pop(L, 1);
        return;
    }
    switch (lua_type(L, -1)) {
    case LUA_TSTRING: {
        size_t len;
        const char *text = lua_tolstring(L, -1, &len);
        resp_bulk(to->w, text, len);
        break;
    }
    case LUA_TNUMBER: resp_int(to->w, to_integer(lua_tonumber(L, -1))); break;
    case LUA_TBOOLEAN:
        if (to->proto >= 3)
            resp_bool(to->w, lua_toboolean(L, -1));
        else if (lua_toboolean(L, -1))
            resp_int(to->w, 1);
        else
            resp_null(to->w);
        break;
    case LUA_TTABLE: write_table(to); break;
    default: resp_null(to->w);
    }
    lua_pop(L, 1);
}

void convert_write_value(lua_State *L, struct resp_writer *w, int proto,
                         void (*fresh_error)(void *owner, const char *code), void *owner) {
    struct writing to = {L, w, proto, fresh_error, owner, vm_of(L)};
    write_top(&to);
}
