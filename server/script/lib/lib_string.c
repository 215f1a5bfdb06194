/* Interruptible replacements for the string functions whose running time can be long for the size of their
 * arguments, and for sub and byte, whose positions have only 32 bits in LuaJIT. The other functions are
 * LuaJIT's. */
#include "common/base/slice.h"
#include "server/script/lib/libraries.h"
#include "server/script/lib/pattern.h"
#include "server/script/lua/text.h"
#include "server/script/lua/vm.h"
#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#define COPY_AT_ONCE ((size_t)1 << 20)

/* --- sub, byte --- */

/* Makes a position count from the start of the string, if it is negative and so counts from its end. */
static ptrdiff_t absolute(ptrdiff_t position, size_t len) {
    if (position < 0) position += (ptrdiff_t)len + 1;
    return position < 0 ? 0 : position;
}

/* The characters from `first` to `last` that exist. */
static struct slice part_of(const char *s, size_t len, ptrdiff_t first, ptrdiff_t last) {
    if (first < 1) first = 1;
    if (last > (ptrdiff_t)len) last = (ptrdiff_t)len;
    return first > last ? (struct slice){s, 0} : (struct slice){s + first - 1, (size_t)(last - first + 1)};
}

static int string_sub(lua_State *L) {
    size_t len;
    const char *s = luaL_checklstring(L, 1, &len);
    ptrdiff_t first = absolute(luaL_checkinteger(L, 2), len);
    struct slice part = part_of(s, len, first, absolute(luaL_optinteger(L, 3, -1), len));
    lua_pushlstring(L, part.ptr, part.len);
    return 1;
}

static int string_byte(lua_State *L) {
    size_t len;
    const char *s = luaL_checklstring(L, 1, &len);
    ptrdiff_t first = absolute(luaL_optinteger(L, 2, 1), len);
    struct slice part = part_of(s, len, first, absolute(luaL_optinteger(L, 3, first), len));
    if (part.len > LUA_MINSTACK) luaL_checkstack(L, (int)part.len, "string slice too long");
    for (size_t i = 0; i < part.len; i++)
        lua_pushinteger(L, (unsigned char)part.ptr[i]);
    return (int)part.len;
}

/* --- rep --- */

static int string_rep(lua_State *L) {
    size_t len;
    const char *s = luaL_checklstring(L, 1, &len);
    lua_Number count = luaL_checknumber(L, 2);
    if (!(count >= 1) || len == 0) {
        lua_pushliteral(L, "");
        return 1;
    }
    if (count * (double)len > (double)vm_of(L)->bytes_max || count * (double)len > INT32_MAX)
        return luaL_error(L, "resulting string too large");
    size_t total = len * (size_t)count;
    struct text t;
    text_begin(&t, L);
    char *to = text_reserve(&t, total);
    memcpy(to, s, len);
    for (size_t have = len; have < total;) { /* append a copy of the result so far, in phase with s */
        size_t phase = have % len, more = have - phase;
        if (more > COPY_AT_ONCE) more = COPY_AT_ONCE;
        if (more > total - have) more = total - have;
        memcpy(to + have, to + phase, more);
        have += more;
        vm_tick(L);
    }
    t.len = total;
    text_push(&t);
    return 1;
}

/* --- find, match, gmatch --- */

static struct pattern pattern_of(lua_State *L, int text, int pattern) {
    size_t text_len;
    struct pattern p;
    p.L = L;
    p.text = luaL_checklstring(L, text, &text_len);
    p.begin = luaL_checkstring(L, pattern);
    p.text_end = p.text + text_len;
    p.end = p.begin + strlen(p.begin); /* as in Lua 5.1, a pattern ends at a NUL; %z matches one */
    p.steps = 0;
    return p;
}

/* The start offset given by argument `arg`; negative values count from the end. */
static size_t begin_at(lua_State *L, int arg, size_t len) {
    ptrdiff_t at = luaL_optinteger(L, arg, 1);
    if (at < 0) at += (ptrdiff_t)len + 1;
    if (at < 1) return 0;
    return (size_t)(at - 1) > len ? len : (size_t)(at - 1);
}

static bool is_plain(const struct pattern *p) {
    for (const char *at = p->begin; at < p->end; at++)
        if (strchr("^$*+?.([%-", *at)) return false;
    return true;
}

static int find_plain(lua_State *L, const struct pattern *p, const char *from) {
    size_t len = lua_objlen(L, 2); /* plain text may contain NUL */
    const char *found = len ? memmem(from, (size_t)(p->text_end - from), p->begin, len) : from;
    if (found == NULL) {
        lua_pushnil(L);
        return 1;
    }
    lua_pushinteger(L, found - p->text + 1);
    lua_pushinteger(L, found - p->text + (ptrdiff_t)len);
    return 2;
}

static int search(lua_State *L, bool find) {
    struct pattern p = pattern_of(L, 1, 2);
    const char *from = p.text + begin_at(L, 3, (size_t)(p.text_end - p.text));
    if (find && (lua_toboolean(L, 4) || is_plain(&p))) return find_plain(L, &p, from);
    bool anchored = p.begin < p.end && *p.begin == '^';
    if (anchored) p.begin++;
    do {
        const char *end = pattern_match(&p, from);
        if (end == NULL) continue;
        if (!find) return pattern_push_captures(&p, from, end);
        lua_pushinteger(L, from - p.text + 1);
        lua_pushinteger(L, end - p.text);
        return pattern_push_captures(&p, NULL, NULL) + 2;
    } while (from++ < p.text_end && !anchored);
    lua_pushnil(L);
    return 1;
}

static int string_find(lua_State *L) {
    return search(L, true);
}
static int string_match(lua_State *L) {
    return search(L, false);
}

/* Upvalues: the text, the pattern, and where the next search begins. */
static int gmatch_next(lua_State *L) {
    struct pattern p = pattern_of(L, lua_upvalueindex(1), lua_upvalueindex(2));
    for (const char *from = p.text + lua_tointeger(L, lua_upvalueindex(3)); from <= p.text_end; from++) {
        const char *end = pattern_match(&p, from);
        if (end == NULL) continue;
        lua_pushinteger(L, end - p.text + (end == from)); /* skip a character after an empty match */
        lua_replace(L, lua_upvalueindex(3));
        return pattern_push_captures(&p, from, end);
    }
    return 0;
}

static int string_gmatch(lua_State *L) {
    luaL_checkstring(L, 1);
    luaL_checkstring(L, 2);
    lua_settop(L, 2);
    lua_pushinteger(L, 0);
    lua_pushcclosure(L, gmatch_next, 3);
    return 1;
}

/* --- gsub --- */

/* Appends a replacement string, in which %0 to %9 stand for captures. */
static void add_text(struct pattern *p, struct text *out, const char *at, const char *end) {
    size_t len;
    const char *with = lua_tolstring(p->L, 3, &len);
    for (size_t i = 0; i < len; i++) {
        if (with[i] != '%' || i + 1 == len) {
            if (with[i] == '%')
                text_char(out, 0); /* a trailing % gives NUL, as in Lua 5.1 */
            else
                text_char(out, with[i]);
            continue;
        }
        char c = with[++i];
        if (c < '0' || c > '9') {
            text_char(out, c);
        } else if (c == '0') {
            text_add(out, at, (size_t)(end - at));
        } else {
            size_t got;
            pattern_push_capture(p, c - '1', at, end);
            const char *bytes = lua_tolstring(p->L, -1, &got);
            text_add(out, bytes, got);
            lua_pop(p->L, 1);
        }
    }
}

static void add_replacement(struct pattern *p, struct text *out, const char *at, const char *end) {
    lua_State *L = p->L;
    size_t len;
    switch (lua_type(L, 3)) {
    case LUA_TFUNCTION:
        lua_pushvalue(L, 3);
        vm_check_stack(L);
        lua_call(L, pattern_push_captures(p, at, end), 1);
        break;
    case LUA_TTABLE:
        pattern_push_capture(p, 0, at, end);
        lua_gettable(L, 3);
        break;
    default: add_text(p, out, at, end); return;
    }
    if (!lua_toboolean(L, -1)) {
        text_add(out, at, (size_t)(end - at));
    } else {
        if (!lua_isstring(L, -1)) luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
        const char *bytes = lua_tolstring(L, -1, &len);
        text_add(out, bytes, len);
    }
    lua_pop(L, 1);
}

static int string_gsub(lua_State *L) {
    struct pattern p = pattern_of(L, 1, 2);
    int type = lua_type(L, 3);
    if (type != LUA_TNUMBER && type != LUA_TSTRING && type != LUA_TFUNCTION && type != LUA_TTABLE)
        luaL_argerror(L, 3, "string/function/table expected");
    ptrdiff_t max = luaL_optinteger(L, 4, p.text_end - p.text + 1), count = 0;
    bool anchored = p.begin < p.end && *p.begin == '^';
    if (anchored) p.begin++;
    struct text out;
    text_begin(&out, L);
    const char *at = p.text;
    while (count < max) {
        const char *end = pattern_match(&p, at);
        if (end) {
            count++;
            add_replacement(&p, &out, at, end);
        }
        if (end && end > at)
            at = end;
        else if (at < p.text_end)
            text_char(&out, *at++);
        else
            break;
        if (anchored) break;
    }
    text_add(&out, at, (size_t)(p.text_end - at));
    text_push(&out);
    lua_pushinteger(L, count);
    return 2;
}

/* --- format --- */

#define SPEC_MAX 16 /* %, five flags, width and precision of two digits, a dot, "ll", the letter */

/* Reads "%-5.2f" up to its letter, which is left out of `spec`. */
static const char *take_spec(lua_State *L, const char *at, char *spec) {
    const char *from = at;
    at += strspn(at, "-+ #0");
    if (at - from > 5) luaL_error(L, "invalid format (repeated flags)");
    for (int i = 0; i < 2 && isdigit((unsigned char)*at); i++)
        at++;
    if (*at == '.') {
        at++;
        for (int i = 0; i < 2 && isdigit((unsigned char)*at); i++)
            at++;
    }
    if (isdigit((unsigned char)*at)) luaL_error(L, "invalid format (width or precision too long)");
    *spec++ = '%';
    memcpy(spec, from, (size_t)(at - from));
    spec[at - from] = 0;
    return at;
}

static long long whole_argument(lua_State *L, int arg) {
    double n = luaL_checknumber(L, arg);
    return n >= -0x1p63 && n < 0x1p63 ? (long long)n : LLONG_MIN;
}

/* Values outside the range give what the x86 conversion gives. */
static unsigned long long unsigned_argument(lua_State *L, int arg) {
    double n = luaL_checknumber(L, arg);
    if (n >= 0x1p63) return n < 0x1p64 ? (unsigned long long)n : 0;
    return (unsigned long long)whole_argument(L, arg);
}

static const char *string_argument(lua_State *L, int arg, size_t *len) {
    if (lua_type(L, arg) == LUA_TNUMBER) {
        lib_number_to_string(L, arg);
        lua_replace(L, arg);
    }
    return luaL_checklstring(L, arg, len);
}

/* %q: appends the string as a Lua literal. */
static void add_quoted(struct text *out, const char *s, size_t len) {
    text_char(out, '"');
    for (size_t i = 0; i < len; i++) {
        if (s[i] == '"' || s[i] == '\\' || s[i] == '\n') text_char(out, '\\');
        if (s[i] == '\r')
            text_add(out, "\\r", 2);
        else if (s[i] == 0)
            text_add(out, "\\000", 4);
        else
            text_char(out, s[i]);
    }
    text_char(out, '"');
}

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
static void add_formatted(lua_State *L, struct text *out, char *spec, char letter, int arg) {
    size_t len, end = strlen(spec);
    char *buffer =
        text_reserve(out, 512); /* width up to 99; %f has up to 309 digits before the point, 99 after */
    switch (letter) {
    case 'c':
        snprintf(buffer, 512, strcat(spec, "c"), (unsigned char)whole_argument(L, arg));
        out->len += strlen(buffer); /* as in Lua 5.1, a NUL ends the item */
        break;
    case 'd':
    case 'i':
        memcpy(spec + end, "lld", 4);
        out->len += (size_t)snprintf(buffer, 512, spec, whole_argument(L, arg));
        break;
    case 'o':
    case 'u':
    case 'x':
    case 'X':
        memcpy(spec + end, (char[]){'l', 'l', letter, 0}, 4);
        out->len += (size_t)snprintf(buffer, 512, spec, unsigned_argument(L, arg));
        break;
    case 'e':
    case 'E':
    case 'f':
    case 'g':
    case 'G':
        memcpy(spec + end, (char[]){letter, 0}, 2);
        out->len += (size_t)snprintf(buffer, 512, spec, luaL_checknumber(L, arg));
        break;
    case 'q': {
        const char *s = string_argument(L, arg, &len);
        add_quoted(out, s, len);
        break;
    }
    case 's': {
        const char *s = string_argument(L, arg, &len);
        if (len >= 100 && strchr(spec, '.') == NULL) {
            text_add(out, s, len);
        } else if (end == 1) {
            text_add(out, s, strlen(s)); /* as in Lua 5.1, a NUL ends a short string */
        } else {
            memcpy(spec + end, "s", 2);
            out->len += (size_t)snprintf(buffer, 512, spec, s);
        }
        break;
    }
    default: luaL_error(L, "invalid option '%%%c' to 'format'", letter);
    }
}
#pragma GCC diagnostic pop

static int string_format(lua_State *L) {
    size_t len;
    const char *at = luaL_checklstring(L, 1, &len), *end = at + len;
    int arg = 1;
    struct text out;
    int last = lua_gettop(L);
    text_begin(&out, L);
    while (at < end) {
        const char *percent = memchr(at, '%', (size_t)(end - at));
        text_add(&out, at, (size_t)((percent ? percent : end) - at));
        if (percent == NULL) break;
        at = percent + 1;
        if (at < end && *at == '%') {
            text_char(&out, *at++);
            continue;
        }
        char spec[SPEC_MAX];
        if (++arg > last) luaL_argerror(L, arg, "no value");
        at = take_spec(L, at, spec);
        add_formatted(L, &out, spec, *at, arg);
        at++;
        vm_tick(L);
    }
    text_push(&out);
    return 1;
}

void lib_string_open(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"rep", string_rep},       {"find", string_find}, {"match", string_match},
        {"gmatch", string_gmatch}, {"gsub", string_gsub}, {"format", string_format},
        {"sub", string_sub},       {"byte", string_byte}, {NULL, NULL}};
    luaL_register(L, NULL, functions);
    lua_getfield(L, -1, "gmatch");
    lua_setfield(L, -2, "gfind"); /* its older name */
}
