/* A recursive JSON encoder whose output matches lua-cjson 2.1. Object keys are written in a fixed order
 * (order.h). */
#include "common/base/num.h"
#include "server/script/lib/json.h"
#include "server/script/lib/order.h"
#include "server/script/lua/frozen.h"
#include "server/script/lua/text.h"
#include "server/script/lua/vm.h"
#include <math.h>
#include <stdio.h>

struct encoder {
    lua_State *L;
    const struct json_settings *settings;
    struct text out;
    int depth;
};

static void encode_top(struct encoder *e);

static void fail(struct encoder *e, int index, const char *why) {
    luaL_error(e->L, "Cannot serialise %s: %s", lua_typename(e->L, lua_type(e->L, index)), why);
}

/* --- strings and numbers --- */

/* Returns the letter of the short escape, 'u' for a \u escape, or 0 for none. */
static char escape_of(unsigned char c) {
    switch (c) {
    case '"':
    case '\\':
    case '/': return (char)c;
    case '\b': return 'b';
    case '\t': return 't';
    case '\n': return 'n';
    case '\f': return 'f';
    case '\r': return 'r';
    default: return c < 32 || c == 127 ? 'u' : 0;
    }
}

static void put_string(struct encoder *e, int index) {
    size_t len;
    const char *s = lua_tolstring(e->L, index, &len);
    text_char(&e->out, '"');
    for (size_t from = 0, i = 0; from < len; from = ++i) {
        char letter = 0;
        while (i < len && (letter = escape_of((unsigned char)s[i])) == 0)
            i++;
        text_add(&e->out, s + from, i - from);
        if (i == len) break;
        text_char(&e->out, '\\');
        text_char(&e->out, letter);
        if (letter == 'u') {
            char code[5];
            snprintf(code, sizeof(code), "%04x", (unsigned char)s[i]);
            text_add(&e->out, code, 4);
        }
    }
    text_char(&e->out, '"');
}

static void put_number(struct encoder *e, int index) {
    double n = lua_tonumber(e->L, index);
    int invalid = e->settings->encode_invalid;
    if (!isfinite(n)) {
        if (invalid == JSON_INVALID_ERROR) fail(e, index, "must not be NaN or Inf");
        const char *word = invalid == JSON_INVALID_NULL ? "null" : isnan(n) ? "nan" : n < 0 ? "-inf" : "inf";
        text_add(&e->out, word, strlen(word));
        return;
    }
    char *at = text_reserve(&e->out, 64);
    if (fabs(n) < 1e9 && n == (int32_t)n && (n != 0 || !signbit(n)) && e->settings->precision >= 10)
        e->out.len += num_format_int64(at, (int64_t)n);
    else
        e->out.len += (size_t)snprintf(at, 64, "%.*g", e->settings->precision, n);
}

/* --- tables --- */

/* The length of the array, or -1 if the table must be encoded as an object. */
static int array_length(struct encoder *e) {
    lua_State *L = e->L;
    double max = 0, items = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
        double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
        if (key < 1 || floor(key) != key) {
            lua_pop(L, 2);
            return -1;
        }
        if (key > max) max = key;
        items++;
    }
    const struct json_settings *s = e->settings;
    if (s->sparse_ratio > 0 && max > items * s->sparse_ratio && max > s->sparse_safe) {
        if (!s->sparse_convert) fail(e, -1, "excessively sparse array");
        return -1;
    }
    return max < INT32_MAX ? (int)max : INT32_MAX;
}

static void put_array(struct encoder *e, int length) {
    text_char(&e->out, '[');
    for (int i = 1; i <= length; i++) {
        if (i > 1) text_char(&e->out, ',');
        lua_rawgeti(e->L, -1, i);
        encode_top(e);
        lua_pop(e->L, 1);
    }
    text_char(&e->out, ']');
}

/* Raises the error for an invalid key of the table below the top of the stack. */
static void fail_on_key(struct encoder *e) {
    for (lua_pushnil(e->L); lua_next(e->L, -3); lua_pop(e->L, 1))
        if (lua_type(e->L, -2) != LUA_TNUMBER && lua_type(e->L, -2) != LUA_TSTRING)
            fail(e, -2, "table key must be a number or string");
}

static void put_object(struct encoder *e) {
    lua_State *L = e->L;
    struct order order;
    int table = lua_gettop(L);
    if (!order_begin(&order, L)) fail_on_key(e);
    text_char(&e->out, '{');
    for (int i = 0; i < order.count; i++) {
        if (i) text_char(&e->out, ',');
        order_push(&order, L, table, i);
        if (lua_type(L, -2) == LUA_TNUMBER) {
            text_char(&e->out, '"');
            put_number(e, -2);
            text_char(&e->out, '"');
        } else {
            put_string(e, -2);
        }
        text_char(&e->out, ':');
        encode_top(e);
        lua_pop(L, 2);
    }
    lua_pop(L, 1);
    text_char(&e->out, '}');
}

static bool is_marked_array(lua_State *L) {
    int top = lua_gettop(L);
    if (!lua_getmetatable(L, top)) return false;
    if (frozen_is(L, top + 1)) frozen_push_inside(L, top + 1);
    lua_pushliteral(L, JSON_ARRAY_MARK);
    lua_rawget(L, -2);
    bool marked = lua_toboolean(L, -1);
    lua_settop(L, top);
    return marked;
}

static void put_table(struct encoder *e) {
    if (++e->depth > e->settings->encode_depth_max || !lua_checkstack(e->L, 6))
        luaL_error(e->L, "Cannot serialise, excessive nesting (%d)", e->depth);
    vm_check_stack(e->L);
    bool marked = is_marked_array(e->L);
    int length = marked ? (int)lua_objlen(e->L, -1) : array_length(e);
    if (marked || length > 0)
        put_array(e, length);
    else
        put_object(e);
    e->depth--;
}

static void encode_top(struct encoder *e) {
    lua_State *L = e->L;
    vm_tick(L);
    switch (lua_type(L, -1)) {
    case LUA_TSTRING: put_string(e, -1); break;
    case LUA_TNUMBER: put_number(e, -1); break;
    case LUA_TBOOLEAN:
        if (lua_toboolean(L, -1))
            text_add(&e->out, "true", 4);
        else
            text_add(&e->out, "false", 5);
        break;
    case LUA_TTABLE: put_table(e); break;
    case LUA_TLIGHTUSERDATA:
        if (lua_touserdata(L, -1) != NULL) fail(e, -1, "type not supported"); /* fallthrough */
    case LUA_TNIL: text_add(&e->out, "null", 4); break;
    default: fail(e, -1, "type not supported");
    }
}

void json_encode(lua_State *L, const struct json_settings *settings, int index) {
    struct encoder e = {.L = L, .settings = settings};
    text_begin(&e.out, L);
    lua_pushvalue(L, index);
    encode_top(&e);
    text_push(&e.out);
}
