/* Reads JSON with a pushdown automaton. `states` says which tokens may come next, and the Lua stack is the
 * automaton's stack: it holds the open tables, and above each open object the key that waits for its value.
 *
 *      after  [1, {"a": [2      the stack is      {1}  {}  "a"  {2}
 *
 * As in Redis, a zero byte ends the text, and by default a number is whatever strtod reads. */
#include "common/base/hex.h"
#include "common/base/unicode.h"
#include "server/script/lib/json.h"
#include "server/script/lua/text.h"
#include "server/script/lua/vm.h"
#include <stdlib.h>
#include <strings.h>

enum token {
    WORD,
    SPACE,
    STRING,
    NUMBER,
    BOOLEAN,
    NIL,
    ARRAY,
    OBJECT,
    ARRAY_END,
    OBJECT_END,
    COLON,
    COMMA,
    END
};

static const uint8_t token_by_first_byte[256] = {
    [' '] = SPACE,          ['\t'] = SPACE, ['\n'] = SPACE, ['\r'] = SPACE, ['"'] = STRING,
    ['0' ... '9'] = NUMBER, ['-'] = NUMBER, ['['] = ARRAY,  ['{'] = OBJECT, [']'] = ARRAY_END,
    ['}'] = OBJECT_END,     [':'] = COLON,  [','] = COMMA,  [0] = END};

/* As in Redis's error messages. */
static const char *const token_names[] = {[STRING] = "T_STRING",
                                          [NUMBER] = "T_NUMBER",
                                          [BOOLEAN] = "T_BOOLEAN",
                                          [NIL] = "T_NULL",
                                          [ARRAY] = "T_ARR_BEGIN",
                                          [OBJECT] = "T_OBJ_BEGIN",
                                          [ARRAY_END] = "T_ARR_END",
                                          [OBJECT_END] = "T_OBJ_END",
                                          [COLON] = "T_COLON",
                                          [COMMA] = "T_COMMA",
                                          [END] = "T_END"};

enum state {
    AT_FIRST_KEY,
    AT_KEY,
    AT_FIRST_ELEMENT,
    AT_VALUE,
    AFTER_KEY,
    AFTER_MEMBER,
    AFTER_ELEMENT,
    AFTER_ALL
};

#define VALUES (1 << STRING | 1 << NUMBER | 1 << BOOLEAN | 1 << NIL | 1 << ARRAY | 1 << OBJECT)

static const struct {
    unsigned tokens;
    const char *expected;
} states[] = {
    [AT_FIRST_KEY] = {1 << STRING | 1 << OBJECT_END, "object key string"},
    [AT_KEY] = {1 << STRING, "object key string"},
    [AT_FIRST_ELEMENT] = {VALUES | 1 << ARRAY_END, "value"},
    [AT_VALUE] = {VALUES, "value"},
    [AFTER_KEY] = {1 << COLON, "colon"},
    [AFTER_MEMBER] = {1 << COMMA | 1 << OBJECT_END, "comma or object end"},
    [AFTER_ELEMENT] = {1 << COMMA | 1 << ARRAY_END, "comma or array end"},
    [AFTER_ALL] = {1 << END, "the end"},
};

struct reader {
    lua_State *L;
    const char *text;
    const int *settings;
    enum state state;
    int depth;
    int next_index; /* in the innermost open table; 0 if that is an object */
    struct text unescaped;
};

[[noreturn]] static void fail(const struct reader *r, const char *at, const char *found) {
    luaL_error(r->L, "Expected %s but found %s at character %d", states[r->state].expected, found,
               (int)(at - r->text + 1));
    __builtin_unreachable();
}

/* --- scalars: a read_ function pushes the value at `at`, and returns its end --- */

/* The UTF-16 code unit of a \uXXXX, or -1. */
static int code_unit(const char *at) {
    int unit = at[0] == '\\' && at[1] == 'u' ? 0 : -1;
    for (int i = 2; i < 6 && unit >= 0; i++)
        unit = unit * 16 | hex_digit(at[i]);
    return unit;
}

static const char *unescape(struct reader *r, const char *at) {
    static const char bytes[256] = {['b'] = '\b', ['t'] = '\t', ['n'] = '\n', ['f'] = '\f',
                                    ['r'] = '\r', ['"'] = '"',  ['/'] = '/',  ['\\'] = '\\'};
    if (bytes[(uint8_t)at[1]]) {
        text_char(&r->unescaped, bytes[(uint8_t)at[1]]);
        return at + 2;
    }
    int character = code_unit(at);
    int low = character >= 0xd800 && character < 0xdc00 ? code_unit(at + 6) - 0xdc00 : -1;
    if (low >= 0 && low < 0x400) character = 0x10000 + (character - 0xd800) * 0x400 + low;
    if (character < 0 || (character >= 0xd800 && character < 0xe000))
        fail(r, at, at[1] == 'u' ? "invalid unicode escape code" : "invalid escape code");
    r->unescaped.len += unicode_encode(text_reserve(&r->unescaped, 4), (uint32_t)character);
    return at + (character > 0xffff ? 12 : 6);
}

static const char *read_string(struct reader *r, const char *at) {
    static const bool is_special[256] = {[0] = true, ['"'] = true, ['\\'] = true};
    r->unescaped.len = 0;
    at++;
    for (size_t pieces = 1;; pieces++) {
        const char *plain = at;
        while (!is_special[(uint8_t)*at])
            at++;
        if (*at == '"' && pieces == 1) {
            lua_pushlstring(r->L, plain, (size_t)(at - plain));
            return at + 1;
        }
        if (*at == 0) fail(r, at, "unexpected end of string");
        text_add(&r->unescaped, plain, (size_t)(at - plain));
        if (*at == '"') break;
        at = unescape(r, at);
        if (pieces % 1024 == 0) vm_tick(r->L);
    }
    text_push(&r->unescaped);
    return at + 1;
}

static const char *read_number(const struct reader *r, const char *at) {
    const char *digits = at + (*at == '-'), *end = digits;
    int64_t whole = 0;
    while (*end >= '0' && *end <= '9' && end - digits < 18)
        whole = whole * 10 + (*end++ - '0');
    bool is_json = *digits != '0' || end == digits + 1;
    double n = *at == '-' ? -(double)whole : (double)whole;
    if (end == digits || token_by_first_byte[(uint8_t)*end] == WORD || end - digits == 18) {
        is_json &= end == digits ? *end == '.' : whole != 0 || (*end | 0x20) != 'x';
        char *rest;
        n = strtod(at, &rest);
        end = rest;
    }
    if (end == at || !(is_json || r->settings[CJSON_DECODE_LAX_NUMBERS])) fail(r, at, "invalid number");
    lua_pushnumber(r->L, n);
    return end;
}

/* For a token that its first byte does not identify. */
static enum token identify(const struct reader *r, const char *at) {
    if (*at == 't' ? !strncmp(at, "true", 4) : *at == 'f' && !strncmp(at, "false", 5)) return BOOLEAN;
    if (!strncmp(at, "null", 4)) return NIL;
    if (r->settings[CJSON_DECODE_LAX_NUMBERS] &&
        (*at == '+' || !strncasecmp(at, "inf", 3) || !strncasecmp(at, "nan", 3)))
        return NUMBER;
    fail(r, at, "invalid token");
}

/* --- the automaton --- */

/* A fault inside the token is reported rather than its being out of place. */
[[noreturn]] static void reject(struct reader *r, const char *at, enum token token) {
    if (token == STRING) read_string(r, at);
    if (token == NUMBER) read_number(r, at);
    fail(r, at, token_names[token]);
}

static void open_table(struct reader *r, const char *at, bool is_array, int array_metatable_index) {
    if (r->depth++ == r->settings[CJSON_DECODE_DEPTH_MAX] || !lua_checkstack(r->L, 4))
        luaL_error(r->L, "Found too many nested data structures (%d) at character %d", r->depth,
                   (int)(at - r->text + 1));
    lua_createtable(r->L, 0, is_array || at[1] == '}' ? 0 : 2);
    if (is_array && r->settings[CJSON_DECODE_MARKS_ARRAYS]) {
        lua_pushvalue(r->L, array_metatable_index);
        lua_setmetatable(r->L, -2);
    }
    r->next_index = is_array;
    r->state = is_array ? AT_FIRST_ELEMENT : AT_FIRST_KEY;
}

/* Moves the complete value on top of the stack into the innermost open table. */
static enum state store(struct reader *r) {
    if (r->depth == 0) return AFTER_ALL;
    if (r->next_index) {
        lua_rawseti(r->L, -2, r->next_index++);
        return AFTER_ELEMENT;
    }
    lua_rawset(r->L, -3);
    return AFTER_MEMBER;
}

void cjson_decode(lua_State *L, const int *settings, int array_metatable_index) {
    size_t len;
    const char *at = luaL_checklstring(L, 1, &len);
    if (len > 1 && strnlen(at, 2) < 2) luaL_error(L, "JSON parser does not support UTF-16 or UTF-32");
    char buffer[1024];
    struct reader r = {.L = L, .text = at, .settings = settings, .state = AT_VALUE};
    text_begin_in(&r.unescaped, L, buffer, sizeof(buffer));
    for (unsigned values = 0;;) {
        enum token token;
        while ((token = token_by_first_byte[(uint8_t)*at]) == SPACE)
            at++;
        if (token == WORD) token = identify(&r, at);
        if (!(states[r.state].tokens >> token & 1)) reject(&r, at, token);
        switch (token) {
        case STRING:
            at = read_string(&r, at);
            if (r.state != AT_FIRST_KEY && r.state != AT_KEY) break;
            r.state = AFTER_KEY;
            continue;
        case NUMBER: at = read_number(&r, at); break;
        case BOOLEAN:
            lua_pushboolean(L, *at == 't');
            at += *at == 't' ? 4 : 5;
            break;
        case NIL:
            lua_pushlightuserdata(L, NULL);
            at += 4;
            break;
        case ARRAY:
        case OBJECT: open_table(&r, at++, token == ARRAY, array_metatable_index); continue;
        case ARRAY_END:
        case OBJECT_END:
            r.next_index = --r.depth && lua_istable(L, -2) ? (int)lua_objlen(L, -2) + 1 : 0;
            at++;
            break;
        case COLON:
        case COMMA:
            r.state = r.state == AFTER_MEMBER ? AT_KEY : AT_VALUE;
            at++;
            continue;
        default: must(token == END && r.depth == 0); return;
        }
        r.state = store(&r);
        if (++values % 64 == 0) vm_tick(L);
    }
}
