/* The struct library. A cursor reads the format and places one field after the other. Pack, unpack and size
 * see only these fields, never the format's letters.
 *
 *      "!4 b >I2 s"  ─►  SIGNED at 0, 1 byte;  UNSIGNED at 2, 2 bytes, big-endian;  TERMINATED at 4
 *
 * Every number, also a float, passes through a 64-bit word. A wider field has zeros in its upper bytes. */
#include "server/script/lib/libraries.h"
#include "server/script/lua/text.h"
#include "server/script/lua/vm.h"
#include <ctype.h>
#include <limits.h>

#define INTEGER_BYTES_MAX 32

/* The kinds from FILLER on are fields, and those from SIGNED on are numbers. */
enum kind { UNKNOWN, BLANK, ENDIAN, ALIGNMENT, FILLER, CHARS, TERMINATED, SIGNED, UNSIGNED, REAL };

static const struct letter {
    uint8_t kind, size;
    bool takes_size; /* digits after the letter replace `size` */
} letters[256] = {[' '] = {BLANK, 0, false},      ['<'] = {ENDIAN, 0, false},  ['>'] = {ENDIAN, 0, false},
                  ['!'] = {ALIGNMENT, 8, true},   ['x'] = {FILLER, 1, false},  ['c'] = {CHARS, 1, true},
                  ['s'] = {TERMINATED, 0, false}, ['b'] = {SIGNED, 1, false},  ['h'] = {SIGNED, 2, false},
                  ['i'] = {SIGNED, 4, true},      ['l'] = {SIGNED, 8, false},  ['B'] = {UNSIGNED, 1, false},
                  ['H'] = {UNSIGNED, 2, false},   ['I'] = {UNSIGNED, 4, true}, ['L'] = {UNSIGNED, 8, false},
                  ['T'] = {UNSIGNED, 8, false},   ['f'] = {REAL, 4, false},    ['d'] = {REAL, 8, false}};

struct cursor {
    const char *format; /* the unread part */
    bool skips_unknown; /* letters and digits, as Redis's struct.size does */
    bool is_big_endian;
    size_t alignment_max;
    /* The current field. If its size depends on the data, `size` is 0 until the caller sets it. */
    enum kind kind;
    size_t offset, size;
};

union word {
    uint64_t bits;
    double wide;
    float narrow; /* the lower half of `bits` */
};
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the default byte order, and union word");

/* Returns false at the end of the format. `offset` is then the end of the last field. */
static bool next_field(lua_State *L, struct cursor *c) {
    c->offset += c->size;
    while (*c->format) {
        vm_tick(L);
        uint8_t name = (uint8_t)*c->format++;
        const struct letter *letter = &letters[name];
        size_t size = letter->size;
        for (size_t given = 0; letter->takes_size && *c->format >= '0' && *c->format <= '9'; size = given) {
            given = given * 10 + (size_t)(*c->format++ - '0');
            if (given > INT_MAX) luaL_error(L, "integral size overflow");
        }
        if (letter->kind >= SIGNED) {
            if (size > INTEGER_BYTES_MAX)
                luaL_error(L, "integral size %d is larger than limit of %d", (int)size, INTEGER_BYTES_MAX);
            /* This rounds up to a multiple of a power of two, and gives Redis's offsets for other sizes. */
            size_t unit = size < c->alignment_max ? size : c->alignment_max;
            if (unit > 1) c->offset += ((~c->offset & (unit - 1)) + 1) & (unit - 1);
        }
        if (letter->kind >= FILLER) {
            c->kind = letter->kind;
            c->size = size;
            return true;
        }
        if (letter->kind == ENDIAN) {
            c->is_big_endian = name == '>';
        } else if (letter->kind == ALIGNMENT) {
            if (__builtin_popcountl(size) != 1) luaL_error(L, "alignment %d is not a power of 2", (int)size);
            c->alignment_max = size;
        } else if (letter->kind == UNKNOWN && !(c->skips_unknown && isalnum(name))) {
            luaL_argerror(L, 1, lua_pushfstring(L, "invalid format option '%c'", name));
        }
    }
    return false;
}

/* --- numbers --- */

/* `to` has INTEGER_BYTES_MAX zero bytes. */
static void write_number(const struct cursor *c, char *to, double n) {
    union word word = {0};
    if (c->kind == REAL && c->size == sizeof(float))
        word.narrow = (float)n;
    else if (c->kind == REAL)
        word.wide = n;
    else if (n < 0)
        word.bits = (uint64_t)(n > -0x1p63 ? (int64_t)n : INT64_MIN);
    else if (n < 0x1p64)
        word.bits = (uint64_t)n;
    if (c->is_big_endian && c->size > 0) {
        size_t used = c->size < sizeof(word) ? c->size : sizeof(word);
        word.bits = __builtin_bswap64(word.bits) >> (64 - 8 * used);
        to += c->size - used;
    }
    memcpy(to, &word, sizeof(word));
}

static double read_number(const struct cursor *c, const char *from) {
    union word word = {0};
    size_t used = c->size < sizeof(word) ? c->size : sizeof(word), spare_bits = (64 - 8 * used) % 64;
    memcpy(&word, c->is_big_endian ? from + c->size - used : from, used);
    if (c->is_big_endian) word.bits = __builtin_bswap64(word.bits) >> spare_bits;
    if (c->kind == REAL) return used == sizeof(float) ? (double)word.narrow : word.wide;
    return c->kind == SIGNED ? (double)((int64_t)(word.bits << spare_bits) >> spare_bits) : (double)word.bits;
}

/* --- the functions --- */

static int pack(lua_State *L) {
    struct cursor c = {.format = luaL_checkstring(L, 1)};
    char buffer[512];
    struct text out;
    lua_pushnil(L); /* stands for the first missing argument */
    text_begin_in(&out, L, buffer, sizeof(buffer));
    for (int arg = 2; next_field(L, &c); arg += c.kind != FILLER) {
        char number[INTEGER_BYTES_MAX] = {0};
        const char *bytes = number;
        text_add(&out, number, c.offset - out.len); /* a gap is shorter than the number that it aligns */
        if (c.kind >= SIGNED) {
            write_number(&c, number, luaL_checknumber(L, arg));
        } else if (c.kind != FILLER) {
            size_t len;
            bytes = luaL_checklstring(L, arg, &len);
            luaL_argcheck(L, len >= c.size, arg + 1, "string too short"); /* Redis names the next argument */
            if (c.size == 0) c.size = len + (c.kind == TERMINATED);       /* with Lua's own terminator */
        }
        text_add(&out, bytes, c.size);
    }
    text_push(&out);
    return 1;
}

/* The size of a string field that the format leaves open. For "c0", it uses up the last result. */
static size_t size_from_data(lua_State *L, enum kind kind, const char *rest, size_t rest_len, int arguments) {
    if (kind == TERMINATED) {
        size_t len = strnlen(rest, rest_len);
        if (len == rest_len) luaL_error(L, "unfinished string in data");
        return len + 1;
    }
    int is_number = 0;
    double len = lua_gettop(L) > arguments ? lua_tonumberx(L, -1, &is_number) : 0;
    if (!is_number) luaL_error(L, "format 'c0' needs a previous size");
    lua_pop(L, 1);
    return len > -1 && len < INT_MAX ? (size_t)len : rest_len + 1;
}

static int unpack(lua_State *L) {
    struct cursor c = {.format = luaL_checkstring(L, 1)};
    size_t len;
    const char *data = luaL_checklstring(L, 2, &len);
    int arguments = lua_gettop(L);
    c.offset = (size_t)luaL_optinteger(L, 3, 1) - 1;
    luaL_argcheck(L, c.offset != SIZE_MAX, 3, "offset must be 1 or greater");
    luaL_argcheck(L, c.offset <= len || !*c.format, 2, "data string too short");
    while (next_field(L, &c)) {
        if (c.size == 0 && c.kind < SIGNED)
            c.size = size_from_data(L, c.kind, data + c.offset, len - c.offset, arguments);
        luaL_argcheck(L, c.offset + c.size <= len, 2, "data string too short");
        luaL_checkstack(L, 2, "too many results");
        if (c.kind >= SIGNED)
            lua_pushnumber(L, read_number(&c, data + c.offset));
        else if (c.kind != FILLER)
            lua_pushlstring(L, data + c.offset, c.size - (c.kind == TERMINATED));
    }
    lua_pushinteger(L, (lua_Integer)(c.offset + 1));
    return lua_gettop(L) - arguments;
}

static int total_size(lua_State *L) {
    struct cursor c = {.format = luaL_checkstring(L, 1), .skips_unknown = true};
    while (next_field(L, &c))
        if (c.size == 0 && c.kind < SIGNED)
            luaL_argerror(L, 1,
                          lua_pushfstring(L, "option '%s' has no fixed size", c.kind == CHARS ? "c0" : "s"));
    lua_pushinteger(L, (lua_Integer)c.offset);
    return 1;
}

void lib_struct_open(lua_State *L) {
    static const luaL_Reg functions[] = {{"pack", pack}, {"unpack", unpack}, {"size", total_size}, {0}};
    luaL_newlib(L, functions);
}
