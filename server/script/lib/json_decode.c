/* A recursive-descent JSON decoder that accepts the same input as lua-cjson 2.1 and has its error texts: a
 * zero byte ends the text, and strings may contain control characters. */
#include "common/base/hex.h"
#include "common/base/unicode.h"
#include "server/script/lib/json.h"
#include "server/script/lua/frozen.h"
#include "server/script/lua/text.h"
#include "server/script/lua/vm.h"
#include <stdlib.h>
#include <strings.h>

enum token_type {
    OBJ_BEGIN,
    OBJ_END,
    ARR_BEGIN,
    ARR_END,
    STRING,
    NUMBER,
    BOOLEAN,
    NULL_VALUE,
    COLON,
    COMMA,
    END,
    ERROR
};
static const char *const type_names[] = {"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END",
                                         "T_STRING",    "T_NUMBER",  "T_BOOLEAN",   "T_NULL",
                                         "T_COLON",     "T_COMMA",   "T_END"};

struct token {
    enum token_type type;
    const char *at;    /* where it begins */
    const char *error; /* the message of an ERROR token */
    const char *text;  /* of a string */
    size_t len;
    double number; /* or a boolean */
};

struct decoder {
    lua_State *L;
    const struct json_settings *settings;
    const char *begin, *at;
    struct text scratch; /* strings that have escapes */
    int depth;
};

static void push_value(struct decoder *d, struct token *t);

static void fail(struct decoder *d, const char *expected, const struct token *t) {
    luaL_error(d->L, "Expected %s but found %s at character %d", expected,
               t->type == ERROR ? t->error : type_names[t->type], (int)(t->at - d->begin) + 1);
}

static void set_error(struct token *t, const char *at, const char *error) {
    t->type = ERROR;
    t->at = at;
    t->error = error;
}

/* --- strings --- */

/* The value of the four hex digits after \u, or -1. */
static int hex4(const char *at) {
    int code = 0;
    for (int i = 0; i < 4; i++) {
        int digit = hex_digit(at[i]);
        if (digit < 0) return -1;
        code = code * 16 + digit;
    }
    return code;
}

/* Decodes \uXXXX at `at`, or a surrogate pair of them. Returns the position after it, or NULL. */
static const char *take_unicode(struct decoder *d, const char *at) {
    int code = hex4(at + 2);
    if (code < 0) return NULL;
    at += 6;
    if ((code & 0xF800) == 0xD800) {
        if ((code & 0x400) || at[0] != '\\' || at[1] != 'u') return NULL;
        int low = hex4(at + 2);
        if (low < 0 || (low & 0xFC00) != 0xDC00) return NULL;
        code = 0x10000 + ((code & 0x3FF) << 10) + (low & 0x3FF);
        at += 6;
    }
    char bytes[4];
    text_add(&d->scratch, bytes, unicode_encode(bytes, (uint32_t)code));
    return at;
}

static char unescaped(char c) {
    switch (c) {
    case '"':
    case '\\':
    case '/': return c;
    case 'b': return '\b';
    case 't': return '\t';
    case 'n': return '\n';
    case 'f': return '\f';
    case 'r': return '\r';
    default: return 0;
    }
}

static void take_string(struct decoder *d, struct token *t) {
    const char *from = ++d->at, *at = from;
    d->scratch.len = 0;
    for (;;) {
        size_t plain = strcspn(at, "\"\\");
        at += plain;
        if (*at == '"') break;
        if (*at == 0) {
            set_error(t, at, "unexpected end of string");
            return;
        }
        text_add(&d->scratch, from, (size_t)(at - from));
        const char *behind = at + 2;
        if (at[1] == 'u') {
            behind = take_unicode(d, at);
            if (behind == NULL) {
                set_error(t, at, "invalid unicode escape code");
                return;
            }
        } else {
            char c = unescaped(at[1]);
            if (c == 0) {
                set_error(t, at, "invalid escape code");
                return;
            }
            text_char(&d->scratch, c);
        }
        from = at = behind;
    }
    t->type = STRING;
    t->text = from;
    t->len = (size_t)(at - from);
    if (d->scratch.len) {
        text_add(&d->scratch, from, t->len);
        t->text = d->scratch.ptr;
        t->len = d->scratch.len;
    }
    d->at = at + 1;
}

/* --- numbers and words --- */

/* Whether this is a number that strtod accepts but JSON does not. */
static bool is_invalid_number(const char *p) {
    if (*p == '+') return true;
    if (*p == '-') p++;
    if (*p == '0') return (p[1] | 0x20) == 'x' || (p[1] >= '0' && p[1] <= '9');
    if (*p <= '9') return false;
    return strncasecmp(p, "inf", 3) == 0 || strncasecmp(p, "nan", 3) == 0;
}

static void take_number(struct decoder *d, struct token *t) {
    const char *at = d->at;
    bool negative = *at == '-';
    int64_t n = 0;
    at += negative;
    const char *digits = at;
    while (*at >= '0' && *at <= '9' && at - digits < 15)
        n = n * 10 + (*at++ - '0');
    t->type = NUMBER;
    bool plain =
        at > digits && (*at < '0' || *at > '9') && *at != '.' && (*at | 0x20) != 'e' && (*at | 0x20) != 'x';
    if (plain && (n || !negative)) {
        t->number = (double)(negative ? -n : n);
        d->at = at;
        return;
    }
    char *end;
    t->number = strtod(d->at, &end);
    if (end == d->at)
        set_error(t, d->at, "invalid number");
    else
        d->at = end;
}

static bool take_word(struct decoder *d, struct token *t, const char *word, enum token_type type,
                      double value) {
    size_t len = strlen(word);
    if (strncmp(d->at, word, len) != 0) return false;
    t->type = type;
    t->number = value;
    d->at += len;
    return true;
}

static void next(struct decoder *d, struct token *t) {
    d->at += strspn(d->at, " \t\n\r");
    t->at = d->at;
    switch (*d->at) {
    case 0: t->type = END; return;
    case '{': t->type = OBJ_BEGIN; break;
    case '}': t->type = OBJ_END; break;
    case '[': t->type = ARR_BEGIN; break;
    case ']': t->type = ARR_END; break;
    case ':': t->type = COLON; break;
    case ',': t->type = COMMA; break;
    case '"': take_string(d, t); return;
    default: {
        bool invalid = is_invalid_number(d->at);
        if (*d->at == '-' || (*d->at >= '0' && *d->at <= '9')) {
            if (invalid && !d->settings->decode_invalid)
                set_error(t, d->at, "invalid number");
            else
                take_number(d, t);
        } else if (!take_word(d, t, "true", BOOLEAN, 1) && !take_word(d, t, "false", BOOLEAN, 0) &&
                   !take_word(d, t, "null", NULL_VALUE, 0)) {
            if (invalid && d->settings->decode_invalid)
                take_number(d, t);
            else
                set_error(t, d->at, "invalid token");
        }
        return;
    }
    }
    d->at++;
}

/* --- values --- */

static void go_down(struct decoder *d) {
    if (++d->depth > d->settings->decode_depth_max || !lua_checkstack(d->L, 6))
        luaL_error(d->L, "Found too many nested data structures (%d) at character %d", d->depth,
                   (int)(d->at - d->begin));
    vm_check_stack(d->L);
}

static void push_object(struct decoder *d) {
    struct token t;
    go_down(d);
    lua_newtable(d->L);
    next(d, &t);
    while (t.type != OBJ_END) {
        if (t.type != STRING) fail(d, "object key string", &t);
        lua_pushlstring(d->L, t.text, t.len);
        next(d, &t);
        if (t.type != COLON) fail(d, "colon", &t);
        next(d, &t);
        push_value(d, &t);
        lua_rawset(d->L, -3);
        next(d, &t);
        if (t.type == OBJ_END) break;
        if (t.type != COMMA) fail(d, "comma or object end", &t);
        next(d, &t);
        if (t.type == OBJ_END) fail(d, "object key string", &t);
    }
    d->depth--;
}

/* Pushes the read-only metatable that all marked arrays share. */
static void push_array_metatable(lua_State *L) {
    static const char key; /* its address is the key in the registry */
    luaL_checkstack(L, 6, "nested arrays");
    lua_pushlightuserdata(L, (void *)&key);
    lua_rawget(L, LUA_REGISTRYINDEX);
    if (!lua_isnil(L, -1)) return;
    lua_pop(L, 1);
    lua_createtable(L, 0, 1);
    lua_pushboolean(L, 1);
    lua_setfield(L, -2, JSON_ARRAY_MARK);
    frozen_make(L);
    lua_pushlightuserdata(L, (void *)&key);
    lua_pushvalue(L, -2);
    lua_rawset(L, LUA_REGISTRYINDEX);
}

static void push_array(struct decoder *d) {
    struct token t;
    go_down(d);
    lua_newtable(d->L);
    if (d->settings->marks_arrays) {
        push_array_metatable(d->L);
        lua_setmetatable(d->L, -2);
    }
    next(d, &t);
    for (int i = 1; t.type != ARR_END; i++) {
        push_value(d, &t);
        lua_rawseti(d->L, -2, i);
        next(d, &t);
        if (t.type == ARR_END) break;
        if (t.type != COMMA) fail(d, "comma or array end", &t);
        next(d, &t);
        if (t.type == ARR_END) fail(d, "value", &t);
    }
    d->depth--;
}

static void push_value(struct decoder *d, struct token *t) {
    vm_tick(d->L);
    switch (t->type) {
    case STRING: lua_pushlstring(d->L, t->text, t->len); break;
    case NUMBER: lua_pushnumber(d->L, t->number); break;
    case BOOLEAN: lua_pushboolean(d->L, t->number != 0); break;
    case NULL_VALUE: lua_pushlightuserdata(d->L, NULL); break;
    case OBJ_BEGIN: push_object(d); break;
    case ARR_BEGIN: push_array(d); break;
    default: fail(d, "value", t);
    }
}

void json_decode(lua_State *L, const struct json_settings *settings, int index) {
    size_t len;
    struct decoder d = {.L = L, .settings = settings};
    d.begin = d.at = lua_tolstring(L, index, &len);
    if (len >= 2 && (d.begin[0] == 0 || d.begin[1] == 0))
        luaL_error(L, "JSON parser does not support UTF-16 or UTF-32");
    text_begin(&d.scratch, L);
    struct token t;
    next(&d, &t);
    push_value(&d, &t);
    next(&d, &t);
    if (t.type != END) fail(&d, "the end", &t);
}
