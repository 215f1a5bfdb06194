/* Interruptible replacements for the string functions whose running time can be long for the size of their
 * arguments, and for sub and byte, whose positions have only 32 bits in LuaJIT. The other functions are
 * LuaJIT's. */
#include "common/base/slice.h"
#include "server/script/lib/libraries.h"
#include "server/script/lib/pattern.h"
#include "server/script/lua/text.h"
#include "server/script/lua/vm.h"
#include <limits.h>
#include <stdio.h>
#include <string.h>

#define COPY_AT_ONCE   ((size_t)1 << 20)
#define SEARCH_AT_ONCE ((size_t)1 << 20)
#define CACHED_MAX     256 /* compiled patterns of one function */

static inline struct slice slice_argument(lua_State *L, int arg) {
    size_t len;
    const char *ptr = luaL_checklstring(L, arg, &len);
    return (struct slice){ptr, len};
}

/* --- sub, byte --- */

/* The bytes from `first` to `last` that exist. Position 1 is the first byte, and -1 the last. */
static inline struct slice between(struct slice s, lua_Integer first, lua_Integer last) {
    lua_Integer len = (lua_Integer)s.len;
    lua_Integer skipped = first > len                  ? len
                          : first > 0                  ? first - 1
                          : first == 0 || first < -len ? 0
                                                       : len + first;
    lua_Integer end = last < 0 ? len + 1 + last : last < len ? last : len;
    return (struct slice){s.ptr + skipped, end > skipped ? (size_t)(end - skipped) : 0};
}

static int string_sub(lua_State *L) {
    struct slice s = slice_argument(L, 1);
    lua_Integer first = luaL_checkinteger(L, 2);
    s = between(s, first, luaL_optinteger(L, 3, -1));
    lua_pushlstring(L, s.ptr, s.len);
    return 1;
}

static int string_byte(lua_State *L) {
    struct slice s = slice_argument(L, 1);
    lua_Integer first = luaL_optinteger(L, 2, 1);
    s = between(s, first, luaL_optinteger(L, 3, first));
    if (s.len > 1) luaL_checkstack(L, (int)s.len, "string slice too long");
    for (size_t i = 0; i < s.len; i++)
        lua_pushinteger(L, (unsigned char)s.ptr[i]);
    return (int)s.len;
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

/* --- compiled patterns ---
 *
 * Each function that takes a pattern has a cache in its upvalues: a table from source to program, and the
 * number of insertions into it. The values are weak, so unused programs are garbage. The table itself would
 * not shrink, so it is replaced when full. */

static void push_empty_cache(lua_State *L, int capacity) {
    lua_createtable(L, 0, capacity);
    lua_createtable(L, 0, 1);
    lua_pushliteral(L, "v");
    lua_setfield(L, -2, "__mode");
    lua_setmetatable(L, -2);
}

/* Pushes the program for argument 2, which must be a string by now. */
static const struct pattern *push_pattern(lua_State *L, bool may_anchor) {
    lua_pushvalue(L, 2);
    lua_rawget(L, lua_upvalueindex(1));
    const struct pattern *pattern = lua_touserdata(L, -1);
    if (likely(pattern != NULL)) return pattern;
    lua_pop(L, 1);
    lua_Integer insertions = lua_tointeger(L, lua_upvalueindex(2)) + 1;
    if (insertions % CACHED_MAX == 0) {
        push_empty_cache(L, CACHED_MAX);
        lua_replace(L, lua_upvalueindex(1));
    }
    lua_pushinteger(L, insertions);
    lua_replace(L, lua_upvalueindex(2));
    pattern = pattern_compile(L, lua_tostring(L, 2), may_anchor);
    lua_pushvalue(L, 2);
    lua_pushvalue(L, -2);
    lua_rawset(L, lua_upvalueindex(1));
    return pattern;
}

/* Reads the subject, and with `has_start` the position in argument 3. Returns the pattern's source. */
static inline struct slice scan_arguments(lua_State *L, struct pattern_scan *scan, bool has_start) {
    struct slice s = scan->subject = slice_argument(L, 1), source = slice_argument(L, 2);
    scan->offset = has_start ? (size_t)(between(s, luaL_optinteger(L, 3, 1), -1).ptr - s.ptr) : 0;
    return source;
}

/* Pushes the captures, or else the whole match. Returns the number of values. */
static inline int push_groups(lua_State *L, const struct pattern_scan *scan) {
    if (scan->groups > LUA_MINSTACK / 2) luaL_checkstack(L, scan->groups, "too many captures");
    int count = 0;
    do
        pattern_push_group(L, scan, count);
    while (++count < scan->groups);
    return count;
}

/* --- find, match, gmatch --- */

/* As pattern_next, for literal bytes. Searches overlapping windows, between which it can be interrupted. */
static bool next_literal(lua_State *L, struct pattern_scan *scan, struct slice wanted) {
    size_t stride = SEARCH_AT_ONCE + wanted.len, window = stride + wanted.len;
    scan->groups = 0;
    scan->found.len = wanted.len;
    for (size_t i = scan->offset;; i += stride, vm_tick(L)) {
        size_t left = scan->subject.len - i;
        scan->found.ptr =
            memmem(scan->subject.ptr + i, left < window ? left : window, wanted.ptr, wanted.len);
        if (scan->found.ptr || left <= window) return scan->found.ptr != NULL;
    }
}

static int no_match(lua_State *L) {
    lua_pushnil(L);
    return 1;
}

static int string_find(lua_State *L) {
    struct pattern_scan scan;
    struct slice source = scan_arguments(L, &scan, true);
    /* Not only a shortcut: without these characters, find takes ) and NUL literally. */
    bool literal = lua_toboolean(L, 4) || source.ptr[strcspn(source.ptr, "$%(*+-.?[^")] == 0;
    scan.pattern = literal ? NULL : push_pattern(L, true);
    if (!(literal ? next_literal(L, &scan, source) : pattern_next(L, &scan))) return no_match(L);
    lua_Integer before = scan.found.ptr - scan.subject.ptr;
    lua_pushinteger(L, before + 1);
    lua_pushinteger(L, before + (lua_Integer)scan.found.len);
    return 2 + (scan.groups ? push_groups(L, &scan) : 0);
}

static int string_match(lua_State *L) {
    struct pattern_scan scan;
    scan_arguments(L, &scan, true);
    scan.pattern = push_pattern(L, true);
    return pattern_next(L, &scan) ? push_groups(L, &scan) : no_match(L);
}

#define SCAN_INPUT_BYTES offsetof(struct pattern_scan, found)

/* Upvalues: the subject and the program, to keep them alive, and the input fields of their scan. */
static int resume_scan(lua_State *L) {
    struct pattern_scan scan;
    void *saved = lua_touserdata(L, lua_upvalueindex(3));
    memcpy(&scan, saved, SCAN_INPUT_BYTES);
    if (!pattern_next(L, &scan)) return 0;
    memcpy(saved, &scan, SCAN_INPUT_BYTES);
    return push_groups(L, &scan);
}

static int string_gmatch(lua_State *L) {
    struct pattern_scan scan;
    scan_arguments(L, &scan, false);
    scan.pattern = push_pattern(L, false);
    lua_pushvalue(L, 1);
    lua_insert(L, -2); /* upvalues.c takes a closure that begins with userdata for a constant */
    memcpy(lua_newuserdata(L, SCAN_INPUT_BYTES), &scan, SCAN_INPUT_BYTES);
    lua_pushcclosure(L, resume_scan, 3);
    return 1;
}

/* --- gsub --- */

/* Pops a value and appends it. False and nil stand for the match itself. */
static void append_popped(lua_State *L, struct text *out, const struct pattern_scan *scan) {
    struct slice s = scan->found;
    if (lua_toboolean(L, -1)) s.ptr = lua_tolstring(L, -1, &s.len);
    if (s.ptr == NULL) luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
    text_add(out, s.ptr, s.len);
    lua_pop(L, 1);
}

/* Appends a replacement string with %0 to %9 expanded. As on Redis, a final % gives the terminating NUL. */
static void expand(lua_State *L, struct text *out, const struct pattern_scan *scan, struct slice form) {
    const char *at = form.ptr, *end = at + form.len;
    for (const char *escape; at < end && (escape = memchr(at, '%', (size_t)(end - at))); at = escape + 2) {
        text_add(out, at, (size_t)(escape - at));
        if (escape[1] >= '1' && escape[1] <= '9') {
            pattern_push_group(L, scan, escape[1] - '1');
            append_popped(L, out, scan);
        } else {
            struct slice s = escape[1] == '0' ? scan->found : (struct slice){escape + 1, 1};
            text_add(out, s.ptr, s.len);
        }
        vm_tick(L);
    }
    if (at < end) text_add(out, at, (size_t)(end - at));
}

/* Appends the value that argument 3, a function or a table, has for the match. */
static void look_up(lua_State *L, struct text *out, const struct pattern_scan *scan, int type) {
    if (type == LUA_TTABLE) {
        pattern_push_group(L, scan, 0);
        lua_gettable(L, 3);
    } else {
        lua_pushvalue(L, 3);
        lua_call(L, push_groups(L, scan), 1);
    }
    append_popped(L, out, scan);
}

static int string_gsub(lua_State *L) {
    struct pattern_scan scan;
    scan_arguments(L, &scan, false);
    struct slice form;
    form.ptr = lua_tolstring(L, 3, &form.len);
    int type = lua_type(L, 3);
    luaL_argcheck(L, form.ptr || type == LUA_TTABLE || type == LUA_TFUNCTION, 3,
                  "string/function/table expected");
    lua_Integer count = 0, limit = luaL_optinteger(L, 4, PTRDIFF_MAX);
    if (form.ptr == NULL) vm_check_stack(L);
    scan.pattern = push_pattern(L, true);
    struct text out;
    text_begin(&out, L);
    const char *gap = scan.subject.ptr; /* the text after the previous match */
    for (; count < limit && pattern_next(L, &scan); count++) {
        text_add(&out, gap, (size_t)(scan.found.ptr - gap));
        gap = scan.found.ptr + scan.found.len;
        if (form.ptr)
            expand(L, &out, &scan, form);
        else
            look_up(L, &out, &scan, type);
    }
    text_add(&out, gap, (size_t)(scan.subject.ptr + scan.subject.len - gap));
    text_push(&out);
    lua_pushinteger(L, count);
    return 2;
}

/* --- format --- */

#define SPEC_MAX 16 /* %, five flags, width and precision of two digits, a dot, "ll", the letter */

/* Copies a % and the modifiers at `at` into `spec`. Returns the address of the conversion letter. */
static const char *take_spec(lua_State *L, const char *at, char spec[SPEC_MAX]) {
    enum { FLAGS, WIDTH, PRECISION } part = FLAGS;
    int lengths[PRECISION + 1] = {0};
    for (*spec++ = '%'; *at && *at <= '9'; *spec++ = *at++) {
        if (part == FLAGS && !strchr(" #+-0", *at)) part = WIDTH;
        if (part == WIDTH && *at == '.')
            part = PRECISION;
        else if (part != FLAGS && *at < '0')
            break;
        else if (++lengths[part] > (part == FLAGS ? 5 : 2))
            luaL_error(L, "invalid format (%s)",
                       part == FLAGS ? "repeated flags" : "width or precision too long");
    }
    *spec = 0;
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

#define FIELD_MAX 512 /* the largest double has 309 digits before the point, and up to 99 follow */

/* The state of one call of format. */
struct printer {
    struct text out;
    int arg;             /* the value to print */
    char spec[SPEC_MAX]; /* its modifiers */
};

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
/* Prints one C value with the modifiers and `conversion`. As on Redis, a NUL ends the field. */
static void print_field(struct printer *p, const char *conversion, ...) {
    memcpy(strchr(p->spec, 0), conversion, strlen(conversion) + 1);
    char *field = text_reserve(&p->out, FIELD_MAX);
    va_list value;
    va_start(value, conversion);
    vsnprintf(field, FIELD_MAX, p->spec, value);
    va_end(value);
    p->out.len += strlen(field);
}
#pragma GCC diagnostic pop

static void print_signed(struct printer *p, const char *conversion) {
    print_field(p, conversion, whole_argument(p->out.L, p->arg));
}

static void print_unsigned(struct printer *p, const char *conversion) {
    print_field(p, conversion, unsigned_argument(p->out.L, p->arg));
}

static void print_real(struct printer *p, const char *conversion) {
    print_field(p, conversion, luaL_checknumber(p->out.L, p->arg));
}

static void print_byte(struct printer *p, const char *conversion) {
    print_field(p, conversion, (unsigned char)whole_argument(p->out.L, p->arg));
}

/* Only a string that is longer than any width keeps its NULs. */
static void print_string(struct printer *p, const char *conversion) {
    size_t len;
    const char *s = string_argument(p->out.L, p->arg, &len);
    bool is_short = len <= 99, is_modified = is_short ? p->spec[1] != 0 : strchr(p->spec, '.') != NULL;
    if (is_modified)
        print_field(p, conversion, s);
    else
        text_add(&p->out, s, is_short ? strlen(s) : len);
}

/* Prints a Lua literal: runs of plain bytes, each followed by an escape or by the closing quote. */
static void print_literal(struct printer *p, const char *quote) {
    static const char special[] = "\r\n\\\""; /* with its NUL */
    static const char *const escapes[sizeof(special)] = {"\\r", "\\\n", "\\\\", "\\\"", "\\000"};
    size_t len;
    const char *s = string_argument(p->out.L, p->arg, &len);
    text_char(&p->out, *quote);
    for (size_t at = 0, run; at <= len; at += run + 1, vm_tick(p->out.L)) {
        run = strcspn(s + at, special);
        const char *after = at + run == len ? quote : escapes[strchr(special, s[at + run]) - special];
        text_add(&p->out, s + at, run);
        text_add(&p->out, after, strlen(after));
    }
}

static const struct conversion {
    void (*print)(struct printer *p, const char *text);
    const char *text;
} conversions[UCHAR_MAX + 1] = {
    ['s'] = {print_string, "s"},     ['q'] = {print_literal, "\""},   ['c'] = {print_byte, "c"},
    ['f'] = {print_real, "f"},       ['g'] = {print_real, "g"},       ['G'] = {print_real, "G"},
    ['e'] = {print_real, "e"},       ['E'] = {print_real, "E"},       ['d'] = {print_signed, "lld"},
    ['i'] = {print_signed, "lld"},   ['u'] = {print_unsigned, "llu"}, ['x'] = {print_unsigned, "llx"},
    ['X'] = {print_unsigned, "llX"}, ['o'] = {print_unsigned, "llo"},
};

/* Copies the text before the next field. Returns the address after the field's %, or NULL at the end. */
static const char *copy_to_field(struct text *out, const char *at, const char *end) {
    for (const char *sign; (sign = memchr(at, '%', (size_t)(end - at))); at = sign + 2) {
        bool is_doubled = sign[1] == '%';
        vm_tick(out->L);
        text_add(out, at, (size_t)(sign - at) + is_doubled);
        if (!is_doubled) return sign + 1;
    }
    text_add(out, at, (size_t)(end - at));
    return NULL;
}

/* Each value takes the next field. A field that is left over is an error. */
static int string_format(lua_State *L) {
    char initial[2 * FIELD_MAX];
    struct printer p;
    struct slice form = slice_argument(L, 1);
    text_begin_in(&p.out, L, initial, sizeof(initial)); /* its slot follows the values */
    const char *end = form.ptr + form.len, *field = copy_to_field(&p.out, form.ptr, end);
    for (p.arg = 2; field && p.arg < p.out.slot; p.arg++) {
        const char *letter = take_spec(L, field, p.spec);
        const struct conversion *c = &conversions[(unsigned char)*letter];
        if (c->print == NULL) return luaL_error(L, "invalid option '%%%c' to 'format'", *letter);
        c->print(&p, c->text);
        field = copy_to_field(&p.out, letter + 1, end);
    }
    luaL_argcheck(L, field == NULL, p.arg, "no value");
    text_push(&p.out);
    return 1;
}

void lib_string_open(lua_State *L) {
    static const luaL_Reg functions[] = {{"rep", string_rep},
                                         {"format", string_format},
                                         {"sub", string_sub},
                                         {"byte", string_byte},
                                         {NULL, NULL}};
    static const luaL_Reg with_cache[] = {
        {"find", string_find}, {"match", string_match}, {"gmatch", string_gmatch}, {"gsub", string_gsub}};
    luaL_register(L, NULL, functions);
    for (size_t i = 0; i < sizeof(with_cache) / sizeof(with_cache[0]); i++) {
        push_empty_cache(L, 0);
        lua_pushinteger(L, 0);
        lua_pushcclosure(L, with_cache[i].func, 2);
        lua_setfield(L, -2, with_cache[i].name);
    }
    lua_getfield(L, -1, "gmatch");
    lua_setfield(L, -2, "gfind"); /* its older name */
}
