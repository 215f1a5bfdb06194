/* The cmsgpack library. Each MessagePack item begins with a head: a family and one number, which is a value,
 * the bits of a float, or a length.
 *
 *      short form:  tag + number            long forms:  tag, number in 1, 2, 4 or 8 big-endian bytes
 *
 * Packing writes a head for each step of a visit (visit.h). Unpacking reads heads in one loop, with the
 * unfinished tables on the Lua stack. As in Redis, the bin and ext families are refused. */
#include "server/script/lib/libraries.h"
#include "server/script/lib/visit.h"
#include "server/script/lua/vm.h"
#include <endian.h>

#define PACK_DEPTH_MAX 16 /* a deeper table is packed as nil, which also ends cycles */

enum family { REFUSED, NIL, BOOLEAN, UNSIGNED, SIGNED, FLOAT32, FLOAT64, STRING, ARRAY, MAP };

/* By tag. The number of a short form, whose width is 0, is its tag minus `base`. */
static const struct form {
    uint8_t family, width;
    uint16_t base;
} forms[256] = {[0x00 ... 0x7f] = {UNSIGNED, 0, 0},
                [0x80 ... 0x8f] = {MAP, 0, 0x80},
                [0x90 ... 0x9f] = {ARRAY, 0, 0x90},
                [0xa0 ... 0xbf] = {STRING, 0, 0xa0},
                [0xc0] = {NIL, 0, 0xc0},
                [0xc2 ... 0xc3] = {BOOLEAN, 0, 0xc2},
                [0xca] = {FLOAT32, 4, 0},
                [0xcb] = {FLOAT64, 8, 0},
                [0xcc] = {UNSIGNED, 1, 0},
                [0xcd] = {UNSIGNED, 2, 0},
                [0xce] = {UNSIGNED, 4, 0},
                [0xcf] = {UNSIGNED, 8, 0},
                [0xd0] = {SIGNED, 1, 0},
                [0xd1] = {SIGNED, 2, 0},
                [0xd2] = {SIGNED, 4, 0},
                [0xd3] = {SIGNED, 8, 0},
                [0xd9] = {STRING, 1, 0},
                [0xda] = {STRING, 2, 0},
                [0xdb] = {STRING, 4, 0},
                [0xdc] = {ARRAY, 2, 0},
                [0xdd] = {ARRAY, 4, 0},
                [0xde] = {MAP, 2, 0},
                [0xdf] = {MAP, 4, 0},
                [0xe0 ... 0xff] = {SIGNED, 0, 0x100}};

/* By family: how many numbers the short form holds, its base, and the tag of the narrowest long form. */
static const struct {
    uint8_t short_count, base, long_tag;
} families[] = {[NIL] = {1, 0xc0, 0},        [BOOLEAN] = {2, 0xc2, 0},   [UNSIGNED] = {128, 0, 0xcc},
                [SIGNED] = {32, 0, 0xd0},    [FLOAT32] = {0, 0, 0xca},   [FLOAT64] = {0, 0, 0xcb},
                [STRING] = {32, 0xa0, 0xd9}, [ARRAY] = {16, 0x90, 0xdc}, [MAP] = {16, 0x80, 0xde}};

union real {
    float narrow;
    double wide;
    uint32_t narrow_bits;
    uint64_t wide_bits;
};

/* --- packing --- */

/* Uses the shortest form. A SIGNED number is negative. */
static inline void write_head(struct text *out, enum family family, uint64_t number) {
    uint64_t magnitude = family == SIGNED ? ~number : number;
    char *to = text_reserve(out, 1 + sizeof(number));
    out->len++;
    if (magnitude < families[family].short_count) {
        *to = (char)(families[family].base + number);
        return;
    }
    int tag = families[family].long_tag;
    while (forms[tag].width < 8 && magnitude >> (8 * forms[tag].width - (family == SIGNED)))
        tag++;
    must(forms[tag].family == family && forms[tag].width > 0);
    *to = (char)tag;
    number = htobe64(number << (64 - 8 * forms[tag].width));
    memcpy(to + 1, &number, sizeof(number));
    out->len += forms[tag].width;
}

static void write_item(struct text *out, struct visit *v) {
    lua_State *L = v->L;
    int type = lua_type(L, -1);
    if (type == LUA_TSTRING) {
        size_t len;
        const char *bytes = lua_tolstring(L, -1, &len);
        write_head(out, STRING, len);
        text_add(out, bytes, len);
    } else if (type == LUA_TNUMBER) {
        double n = lua_tonumber(L, -1);
        if (n >= -0x1p63 && n < 0x1p63 && n == (double)(int64_t)n)
            write_head(out, n < 0 ? SIGNED : UNSIGNED, (uint64_t)(int64_t)n);
        else if (n == (double)(float)n)
            write_head(out, FLOAT32, (union real){.narrow = (float)n}.narrow_bits);
        else
            write_head(out, FLOAT64, (union real){.wide = n}.wide_bits);
    } else if (type == LUA_TTABLE && v->depth < PACK_DEPTH_MAX) {
        luaL_checkstack(L, VISIT_LEVEL_SLOTS, "too many arguments");
        struct visit_survey survey = visit_survey(L);
        bool is_list = survey.indexes == survey.keys && survey.index_max == survey.keys;
        write_head(out, is_list ? ARRAY : MAP, (uint64_t)survey.keys);
        if (is_list)
            visit_enter_array(v, survey.keys);
        else
            visit_enter_map(v, survey);
        return;
    } else {
        write_head(out, type == LUA_TBOOLEAN ? BOOLEAN : NIL, type == LUA_TBOOLEAN && lua_toboolean(L, -1));
    }
    lua_pop(L, 1);
}

static int pack(lua_State *L) {
    int count = lua_gettop(L);
    luaL_argcheck(L, count > 0, 0, "MessagePack pack needs input.");
    char buffer[1024];
    struct text out;
    struct visit visit;
    text_begin_in(&out, L, buffer, sizeof(buffer));
    visit_begin(&visit, L);
    for (int arg = 1; arg <= count; arg++) {
        lua_pushvalue(L, arg);
        for (enum visit_step step = VISIT_VALUE; step != VISIT_DONE; step = visit_next(&visit))
            if (step == VISIT_VALUE || step == VISIT_KEY) write_item(&out, &visit);
    }
    text_push(&out);
    return 1;
}

/* --- unpacking --- */

struct input {
    const char *at, *end;
};

struct unfinished {
    uint64_t missing; /* items: an entry of a map is two */
    int next_index;   /* 0 in a map */
};

static inline const char *consume(lua_State *L, struct input *in, uint64_t bytes) {
    if (bytes > (uint64_t)(in->end - in->at)) luaL_error(L, "Missing bytes in input.");
    in->at += bytes;
    return in->at - bytes;
}

/* Pushes a scalar or an empty table, and returns what the table lacks. */
static struct unfinished read_item(lua_State *L, struct input *in) {
    uint8_t tag = (uint8_t)*consume(L, in, 1);
    struct form form = forms[tag];
    uint64_t number = (uint64_t)tag - form.base;
    if (form.width) {
        const char *byte = consume(L, in, form.width);
        for (number = form.family == SIGNED && *byte & 0x80 ? UINT64_MAX : 0; byte < in->at; byte++)
            number = number << 8 | (uint8_t)*byte;
    }
    switch (form.family) {
    case NIL: lua_pushnil(L); break;
    case BOOLEAN: lua_pushboolean(L, (int)number); break;
    case UNSIGNED: /* from 2^63 on, it turns negative in Redis too */
    case SIGNED: lua_pushnumber(L, (double)(int64_t)number); break;
    case FLOAT32: lua_pushnumber(L, (double)(union real){.narrow_bits = (uint32_t)number}.narrow); break;
    case FLOAT64: lua_pushnumber(L, (union real){.wide_bits = number}.wide); break;
    case STRING: lua_pushlstring(L, consume(L, in, number), number); break;
    case ARRAY: lua_newtable(L); return (struct unfinished){number, 1};
    case MAP: lua_newtable(L); return (struct unfinished){2 * number, 0};
    default: luaL_error(L, "Bad data format in input.");
    }
    return (struct unfinished){0};
}

/* Pushes up to `limit` values, and returns their count. */
static int read_values(lua_State *L, struct input *in, lua_Integer limit) {
    struct unfinished table = {0}, buffer[PACK_DEPTH_MAX];
    struct text outer; /* a stack of what encloses `table` */
    text_begin_in(&outer, L, buffer, sizeof(buffer));
    int count = 0;
    for (unsigned items = 1; table.missing || (count < limit && in->at < in->end); items++) {
        if (items % 64 == 0) vm_tick(L);
        struct unfinished item = read_item(L, in);
        if (item.missing || !table.missing)
            luaL_checkstack(L, 3, "too many return values at once; use unpack_one or unpack_limit instead.");
        if (item.missing) {
            text_add(&outer, &table, sizeof(table));
            table = item;
            continue;
        }
        while (table.missing) { /* an item can complete its table, which is then an item itself */
            if (table.next_index)
                lua_rawseti(L, -2, table.next_index++);
            else if (table.missing % 2)
                lua_rawset(L, -3);
            if (--table.missing) break;
            outer.len -= sizeof(table);
            memcpy(&table, outer.ptr + outer.len, sizeof(table));
        }
        count += !table.missing;
    }
    return count;
}

static struct input input_of(lua_State *L) {
    size_t len;
    const char *bytes = luaL_checklstring(L, 1, &len);
    return (struct input){bytes, bytes + len};
}

static int unpack(lua_State *L) {
    struct input in = input_of(L);
    return read_values(L, &in, PTRDIFF_MAX);
}

/* The first result is the offset of the next value, or -1 at the end. */
static int unpack_part(lua_State *L, lua_Integer limit, int offset_arg) {
    lua_Integer offset = luaL_optinteger(L, offset_arg, 0);
    if (limit == 0 && offset == 0) return unpack(L);
    struct input all = input_of(L);
    int len = (int)(all.end - all.at);
    if (offset < 0 || limit < 0) /* Redis's message gives the length as the limit */
        return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", (int)offset,
                          len);
    if (offset > len) return luaL_error(L, "Start offset %d greater than input length %d.", (int)offset, len);
    struct input rest = {all.at + offset, all.end};
    int results = 1 + read_values(L, &rest, limit);
    lua_pushinteger(L, rest.at < rest.end ? rest.at - all.at : -1);
    lua_insert(L, -results);
    return results;
}

static int unpack_one(lua_State *L) {
    return unpack_part(L, 1, 2);
}

static int unpack_limit(lua_State *L) {
    return unpack_part(L, luaL_checkinteger(L, 2), 3);
}

void lib_cmsgpack_open(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"pack", pack}, {"unpack", unpack}, {"unpack_one", unpack_one}, {"unpack_limit", unpack_limit}, {0}};
    luaL_newlib(L, functions);
    lua_pushliteral(L, "cmsgpack");
    lua_setfield(L, -2, "_NAME");
    lua_pushliteral(L, "lua-cmsgpack 0.4.0");
    lua_setfield(L, -2, "_VERSION");
}
