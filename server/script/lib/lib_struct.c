/* struct: packs values into bytes and back, with the format strings of Roberto Ierusalimschy's struct 0.2.
 *
 *      > <                  big or little endian
 *      !n                   align to n bytes (without n: native alignment)
 *      b/B h/H l/L T i/In   signed and unsigned integers
 *      f d                  float and double
 *      s                    a zero-terminated string
 *      cn                   n characters; c0: the length is the preceding number
 *      x                    a padding byte
 *      space                ignored */
#include "server/script/lib/libraries.h"
#include "server/script/lua/text.h"
#include "server/script/lua/vm.h"
#include <ctype.h>
#include <limits.h>

#define INTEGER_MAX 32 /* bytes of the largest integer */
#define ALIGN_MAX   (sizeof(void *) > sizeof(double) ? sizeof(void *) : sizeof(double))

struct format {
    const char *at;
    bool little;
    size_t align;
};

static size_t take_digits(lua_State *L, struct format *f, size_t otherwise) {
    if (!isdigit((unsigned char)*f->at)) return otherwise;
    size_t n = 0;
    do {
        size_t digit = (size_t)(*f->at++ - '0');
        if (n > (INT_MAX - digit) / 10) luaL_error(L, "integral size overflow");
        n = n * 10 + digit;
    } while (isdigit((unsigned char)*f->at));
    return n;
}

static size_t take_size(lua_State *L, struct format *f, char option) {
    switch (option) {
    case 'b':
    case 'B':
    case 'x': return 1;
    case 'h':
    case 'H': return sizeof(short);
    case 'l':
    case 'L': return sizeof(long);
    case 'T': return sizeof(size_t);
    case 'f': return sizeof(float);
    case 'd': return sizeof(double);
    case 'c': return take_digits(L, f, 1);
    case 'i':
    case 'I': {
        size_t size = take_digits(L, f, sizeof(int));
        if (size > INTEGER_MAX)
            luaL_error(L, "integral size %d is larger than limit of %d", (int)size, INTEGER_MAX);
        return size;
    }
    default: return 0;
    }
}

/* The padding before a value of this size. */
static size_t padding(const struct format *f, char option, size_t size, size_t at) {
    if (size == 0 || option == 'c') return 0;
    if (size > f->align) size = f->align;
    return size > 1 ? (size - (at & (size - 1))) & (size - 1) : 0;
}

/* Handles the options that set byte order or alignment. Raises an error for an unknown option. */
static void control(lua_State *L, struct format *f, char option) {
    switch (option) {
    case ' ': return;
    case '>': f->little = false; return;
    case '<': f->little = true; return;
    case '!': {
        size_t align = take_digits(L, f, ALIGN_MAX);
        if (align == 0 || (align & (align - 1)) != 0)
            luaL_error(L, "alignment %d is not a power of 2", (int)align);
        f->align = align;
        return;
    }
    default: luaL_argerror(L, 1, lua_pushfstring(L, "invalid format option '%c'", option));
    }
}

static struct format format_of(lua_State *L) {
    return (struct format){luaL_checkstring(L, 1), __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, 1};
}

/* --- packing --- */

static void put_integer(lua_State *L, struct text *out, int arg, bool little, size_t size) {
    double n = luaL_checknumber(L, arg);
    /* Values outside the 64-bit range are undefined in the original; these are the results that processors
     * give. */
    uint64_t value = n < 0 ? (uint64_t)(n > -0x1p63 ? (int64_t)n : INT64_MIN) : n < 0x1p64 ? (uint64_t)n : 0;
    if (size == 0) return;
    char *at = text_reserve(out, size);
    for (size_t i = 0; i < size; i++) {
        at[little ? i : size - 1 - i] = (char)value;
        value = i < 7 ? value >> 8 : 0;
    }
    out->len += size;
}

static void put_float(lua_State *L, struct text *out, int arg, bool little, size_t size) {
    double n = luaL_checknumber(L, arg);
    float small = (float)n;
    char bytes[sizeof(double)];
    memcpy(bytes, size == sizeof(float) ? (void *)&small : (void *)&n, size);
    for (size_t i = 0; i < size; i++)
        text_char(out, bytes[little == (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__) ? i : size - 1 - i]);
}

static void put_characters(lua_State *L, struct text *out, int arg, char option, size_t size) {
    size_t len;
    const char *s = luaL_checklstring(L, arg, &len);
    if (size == 0) size = len;
    /* The argument number is one too high, as in Redis. */
    luaL_argcheck(L, len >= size, arg + 1, "string too short");
    text_add(out, s, size);
    if (option == 's') text_char(out, 0);
}

static int struct_pack(lua_State *L) {
    struct format f = format_of(L);
    struct text out;
    int arg = 2, count = lua_gettop(L);
    text_begin(&out, L);
    while (*f.at) {
        char option = *f.at++;
        size_t size = take_size(L, &f, option);
        vm_tick(L);
        for (size_t pad = padding(&f, option, size, out.len); pad > 0; pad--)
            text_char(&out, 0);
        if (strchr("bBhHlLTiIfdcs", option) && arg > count)
            luaL_argerror(L, arg,
                          strchr("cs", option) ? "string expected, got nil" : "number expected, got nil");
        switch (option) {
        case 'b':
        case 'B':
        case 'h':
        case 'H':
        case 'l':
        case 'L':
        case 'T':
        case 'i':
        case 'I': put_integer(L, &out, arg++, f.little, size); break;
        case 'x': text_char(&out, 0); break;
        case 'f':
        case 'd': put_float(L, &out, arg++, f.little, size); break;
        case 'c':
        case 's': put_characters(L, &out, arg++, option, size); break;
        default: control(L, &f, option);
        }
    }
    text_push(&out);
    return 1;
}

/* --- unpacking --- */

static double get_integer(const char *at, bool little, size_t size, bool is_signed) {
    uint64_t value = 0;
    for (size_t i = 0; i < size; i++)
        value = value << 8 | (unsigned char)at[little ? size - 1 - i : i];
    if (!is_signed) return (double)value;
    if (size < 8 && size > 0 && value >> (8 * size - 1)) value |= ~UINT64_C(0) << (8 * size);
    return (double)(int64_t)value;
}

static double get_float(const char *at, bool little, size_t size) {
    char bytes[sizeof(double)] = {0};
    for (size_t i = 0; i < size; i++)
        bytes[i] = at[little == (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__) ? i : size - 1 - i];
    float small;
    double n;
    memcpy(&small, bytes, sizeof(small));
    memcpy(&n, bytes, sizeof(n));
    return size == sizeof(float) ? (double)small : n;
}

static int struct_unpack(lua_State *L) {
    struct format f = format_of(L);
    size_t len;
    const char *data = luaL_checklstring(L, 2, &len);
    lua_Integer from = luaL_optinteger(L, 3, 1);
    luaL_argcheck(L, from != 0, 3, "offset must be 1 or greater");
    luaL_argcheck(L, from > 0, 2, "data string too short");
    size_t at = (size_t)from - 1;
    lua_settop(L, 2);
    while (*f.at) {
        char option = *f.at++;
        size_t size = take_size(L, &f, option);
        vm_tick(L);
        at += padding(&f, option, size, at);
        luaL_argcheck(L, size <= len && at <= len - size, 2, "data string too short");
        luaL_checkstack(L, 2, "too many results");
        switch (option) {
        case 'b':
        case 'B':
        case 'h':
        case 'H':
        case 'l':
        case 'L':
        case 'T':
        case 'i':
        case 'I':
            lua_pushnumber(L, get_integer(data + at, f.little, size, islower((unsigned char)option)));
            break;
        case 'x': break;
        case 'f':
        case 'd': lua_pushnumber(L, get_float(data + at, f.little, size)); break;
        case 'c':
            if (size == 0) {
                if (lua_gettop(L) < 3 || !lua_isnumber(L, -1))
                    return luaL_error(L, "format 'c0' needs a previous size");
                double wanted = lua_tonumber(L, -1);
                lua_pop(L, 1);
                luaL_argcheck(L, wanted >= 0 && wanted <= (double)(len - at), 2, "data string too short");
                size = (size_t)wanted;
            }
            lua_pushlstring(L, data + at, size);
            break;
        case 's': {
            const char *end = memchr(data + at, 0, len - at);
            if (end == NULL) return luaL_error(L, "unfinished string in data");
            size = (size_t)(end - (data + at)) + 1;
            lua_pushlstring(L, data + at, size - 1);
            break;
        }
        default: control(L, &f, option);
        }
        at += size;
    }
    lua_pushinteger(L, (lua_Integer)at + 1);
    return lua_gettop(L) - 2;
}

static int struct_size(lua_State *L) {
    struct format f = format_of(L);
    size_t at = 0;
    while (*f.at) {
        char option = *f.at++;
        size_t size = take_size(L, &f, option);
        at += padding(&f, option, size, at);
        if (option == 's') luaL_argerror(L, 1, "option 's' has no fixed size");
        if (option == 'c' && size == 0) luaL_argerror(L, 1, "option 'c0' has no fixed size");
        if (!isalnum((unsigned char)option)) control(L, &f, option);
        at += size;
    }
    lua_pushnumber(L, (lua_Number)at);
    return 1;
}

void lib_struct_open(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"pack", struct_pack}, {"unpack", struct_unpack}, {"size", struct_size}, {NULL, NULL}};
    lua_newtable(L);
    luaL_register(L, NULL, functions);
}
