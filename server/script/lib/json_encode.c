/* Writes the steps of a visit (visit.h) as JSON. Each key is followed by a colon and each value by a comma. A
 * closing bracket, or the end of the text, takes the last comma back. */
#include "common/base/num.h"
#include "server/script/lib/json.h"
#include "server/script/lib/visit.h"
#include "server/script/lua/frozen.h"
#include "server/script/lua/vm.h"
#include <math.h>
#include <stdio.h>

/* For each byte: the letter after its backslash, or 0 if the byte stands for itself. */
static const char escapes[256] = {[0 ... 7] = 'u', ['\b'] = 'b', ['\t'] = 't',  ['\n'] = 'n',
                                  ['\v'] = 'u',    ['\f'] = 'f', ['\r'] = 'r',  [14 ... 31] = 'u',
                                  ['"'] = '"',     ['/'] = '/',  ['\\'] = '\\', [127] = 'u'};

static void refuse(lua_State *L, int type, const char *reason) {
    luaL_error(L, "Cannot serialise %s: %s", lua_typename(L, type), reason);
}

static void write_escaped(struct text *out) {
    size_t len;
    const char *at = lua_tolstring(out->L, -1, &len), *end = at + len;
    for (unsigned count = 1;; at++, count++) {
        const char *plain = at;
        while (!escapes[(uint8_t)*at]) /* Lua ends each string with a zero byte */
            at++;
        text_add(out, plain, (size_t)(at - plain));
        if (at == end) return;
        char *escape = text_reserve(out, sizeof("\\u0000"));
        escape[0] = '\\';
        escape[1] = escapes[(uint8_t)*at];
        if (escape[1] == 'u') num_format_hex(escape + 2, (const char[]){0, *at}, 2);
        out->len += escape[1] == 'u' ? 6 : 2;
        if (count % 1024 == 0) vm_tick(out->L);
    }
}

static void write_number(struct text *out, const int *settings) {
    double n = lua_tonumber(out->L, -1);
    int digits = settings[CJSON_ENCODE_DIGITS], nonfinite = settings[CJSON_ENCODE_NONFINITE];
    char *to = text_reserve(out, NUM_DOUBLE_CHARS_MAX);
    if (fabs(n) < (double)num_powers_of_ten[digits] && n == (double)(int64_t)n && (n != 0 || !signbit(n)))
        out->len += num_format_int64(to, (int64_t)n);
    else if (isfinite(n) || nonfinite == CJSON_ON)
        out->len += (size_t)snprintf(to, NUM_DOUBLE_CHARS_MAX, "%.*g", digits, isnan(n) ? fabs(n) : n);
    else if (nonfinite == CJSON_AS_NULL)
        text_add(out, "null", 4);
    else
        refuse(out->L, LUA_TNUMBER, "must not be NaN or Inf");
}

static void write_scalar(struct text *out, int type, bool is_key, const int *settings) {
    lua_State *L = out->L;
    bool is_quoted = is_key || type == LUA_TSTRING;
    if (is_quoted) text_char(out, '"');
    if (type == LUA_TSTRING)
        write_escaped(out);
    else if (type == LUA_TNUMBER)
        write_number(out, settings);
    else if (type == LUA_TBOOLEAN && lua_toboolean(L, -1))
        text_add(out, "true", 4);
    else if (type == LUA_TBOOLEAN)
        text_add(out, "false", 5);
    else if (type == LUA_TNIL || (type == LUA_TLIGHTUSERDATA && !lua_touserdata(L, -1)))
        text_add(out, "null", 4);
    else
        refuse(L, type, "type not supported");
    if (is_quoted) text_char(out, '"');
    text_char(out, is_key ? ':' : ',');
    lua_pop(L, 1);
}

static bool has_array_mark(lua_State *L) {
    if (!lua_getmetatable(L, -1)) return false;
    int metatable = lua_gettop(L);
    if (frozen_is(L, metatable)) frozen_push_inside(L, metatable);
    lua_pushliteral(L, CJSON_ARRAY_MARK);
    lua_rawget(L, -2);
    bool has_mark = lua_toboolean(L, -1);
    lua_settop(L, metatable - 1);
    return has_mark;
}

/* Returns the opening bracket. */
static char enter_table(struct visit *v, const int *settings) {
    lua_State *L = v->L;
    if (v->depth == settings[CJSON_ENCODE_DEPTH_MAX] || !lua_checkstack(L, VISIT_LEVEL_SLOTS))
        luaL_error(L, "Cannot serialise, excessive nesting (%d)", v->depth + 1);
    if (has_array_mark(L)) {
        visit_enter_array(v, (int)lua_objlen(L, -1));
        return '[';
    }
    struct visit_survey survey = visit_survey(L);
    if (survey.other_type != LUA_TNIL) refuse(L, survey.other_type, "table key must be a number or string");
    if (survey.keys > 0 && survey.indexes == survey.keys) {
        int64_t dense_max = (int64_t)survey.keys * settings[CJSON_SPARSE_RATIO]; /* 0: no limit */
        if (!dense_max || survey.index_max <= dense_max ||
            survey.index_max <= settings[CJSON_SPARSE_SAFE_LENGTH]) {
            visit_enter_array(v, survey.index_max);
            return '[';
        }
        if (!settings[CJSON_SPARSE_AS_OBJECT]) refuse(L, LUA_TTABLE, "excessively sparse array");
    }
    visit_enter_map(v, survey);
    return '{';
}

void cjson_encode(lua_State *L, const int *settings) {
    char buffer[1024];
    struct text out;
    struct visit visit;
    text_begin_in(&out, L, buffer, sizeof(buffer));
    visit_begin(&visit, L);
    lua_pushvalue(L, 1);
    for (enum visit_step step = VISIT_VALUE; step != VISIT_DONE; step = visit_next(&visit)) {
        if (step == VISIT_ARRAY_END || step == VISIT_MAP_END) {
            out.len -= out.ptr[out.len - 1] == ',';
            text_add(&out, step == VISIT_ARRAY_END ? "]," : "},", 2);
            continue;
        }
        int type = lua_type(L, -1);
        if (type == LUA_TTABLE)
            text_char(&out, enter_table(&visit, settings));
        else
            write_scalar(&out, type, step == VISIT_KEY, settings);
    }
    lua_pushlstring(L, out.ptr, out.len - 1);
}
