/* See traversal.h. An array is in order already. Any other table gets an index of its keys.
 *
 *      the holder of an index:  { [0] = the index, [id] = each key, __newindex = on_new_key }
 *
 * A table without a metatable gets the holder as a hidden one. The index then learns of each new key and
 * stays valid, so a loop that calls next(t) after each change is not quadratic. For a table with its own
 * metatable, the holder is kept in the VM's `traversed`, until a traversal of that table begins or ends.
 * Each traversal must then look at all keys, so a large one keeps LuaJIT's order instead.
 *
 * Cleared keys leave the index when a traversal meets them. The order of two keys never changes, so a
 * traversal can continue in a newer index, even from a cleared key. It skips keys that were added after it
 * began, or a loop that derives a higher key from each key would never end. Each loop with `pairs` has its
 * own cursor for that, and all calls of `next` share one. */
#include "server/script/lua/traversal.h"
#include "server/script/lua/frozen.h"
#include "server/script/lua/key_index.h"
#include <math.h>

#define SORTED_SLOTS_MAX 128 /* of a table with a metatable of its own */

/* Returns the index of the holder on top of the stack. Scripts cannot get a userdata, so this returns NULL
 * for their own metatables. */
static struct key_index *index_in(lua_State *L) {
    lua_rawgeti(L, -1, 0);
    struct key_index *index = lua_touserdata(L, -1);
    lua_pop(L, 1);
    return index;
}

/* Pushes the hidden metatable and returns its index. If there is none, pushes nothing and returns NULL. */
static struct key_index *push_hidden(lua_State *L, int table) {
    if (!lua_getmetatable(L, table)) return NULL;
    struct key_index *index = index_in(L);
    if (index == NULL) lua_pop(L, 1);
    return index;
}

bool traversal_get_metatable(lua_State *L, int table) {
    if (!lua_getmetatable(L, table)) return false;
    if (index_in(L) == NULL) return true;
    lua_pop(L, 1);
    return false;
}

static bool has_metatable(lua_State *L, int table) {
    if (!lua_getmetatable(L, table)) return false;
    lua_pop(L, 1);
    return true;
}

/* --- new keys --- */

static bool is_nan(lua_State *L, int at) {
    return lua_type(L, at) == LUA_TNUMBER && isnan(lua_tonumber(L, at));
}

void traversal_announce(lua_State *L, int table, int key) {
    struct key_index *index = lua_isnil(L, key) || is_nan(L, key) ? NULL : push_hidden(L, table);
    if (index == NULL) return;
    struct table_key added = table_key_at(L, key);
    uint32_t nearest = key_index_floor(index, &added);
    bool is_new = nearest == 0 || table_key_compare(&added, &index->nodes[nearest].key) != 0;
    if (is_new && index->ids_used < index->capacity) {
        lua_pushvalue(L, key);
        lua_rawseti(L, -2, (int)index->ids_used + 1);
        key_index_add(index, added);
    } else if (is_new) { /* the next traversal builds a larger index */
        index->is_stale = true;
        lua_pushnil(L);
        lua_setfield(L, -2, "__newindex");
    }
    lua_pop(L, 1);
}

void traversal_announce_range(lua_State *L, int table, int first, int last) {
    for (int64_t i = first; i <= last && push_hidden(L, table); i++) {
        lua_pushinteger(L, i);
        traversal_announce(L, table, lua_gettop(L));
        lua_pop(L, 2);
        vm_tick(L);
    }
}

static int on_new_key(lua_State *L) {
    if (lua_isnil(L, 2)) return luaL_error(L, "table index is nil");
    if (is_nan(L, 2)) return luaL_error(L, "table index is NaN");
    if (!lua_isnil(L, 3)) traversal_announce(L, 1, 2);
    lua_rawset(L, 1);
    return 0;
}

/* --- the tables that this script has traversed --- */

/* Pushes the table's entry: a holder, true if a traversal has begun without one, false if one may have begun
 * in LuaJIT's order, or nil. */
static void recall(lua_State *L, int table) {
    int traversed = vm_of(L)->traversed;
    if (traversed == 0) {
        lua_pushnil(L);
        return;
    }
    lua_rawgeti(L, LUA_REGISTRYINDEX, traversed);
    lua_pushvalue(L, table);
    lua_rawget(L, -2);
    lua_replace(L, -2);
}

/* Pops the table's new entry. */
static void remember(lua_State *L, int table) {
    struct vm *vm = vm_of(L);
    if (vm->traversed == 0) {
        lua_createtable(L, 0, 2);
        lua_pushliteral(L, "k");
        lua_setfield(L, -2, "__mode");
        lua_pushvalue(L, -1);
        lua_setmetatable(L, -2);
        vm->traversed = luaL_ref(L, LUA_REGISTRYINDEX);
    }
    lua_rawgeti(L, LUA_REGISTRYINDEX, vm->traversed);
    lua_pushvalue(L, table);
    lua_pushvalue(L, -3);
    lua_rawset(L, -3);
    lua_pop(L, 2);
}

/* --- building an index --- */

/* Pushes a new holder. Its spare capacity grows with the table, so rebuilding costs a constant per key. */
static struct key_index *push_holder(lua_State *L, int table) {
    uint32_t count = 0;
    lua_createtable(L, (int)vm_slot_count(L, table) + 1, 1);
    for (lua_pushnil(L); lua_next(L, table);) {
        lua_copy(L, -2, -1);
        lua_rawseti(L, -3, (int)++count);
        if (count % 1024 == 0) vm_tick(L);
    }
    struct key_index *index = key_index_push(L, count, count + count / 4 + 2);
    lua_rawseti(L, -2, 0);
    return index;
}

/* For a table without a metatable of its own. Pushes the holder. */
static struct key_index *attach_holder(lua_State *L, int table) {
    struct key_index *index = push_holder(L, table);
    lua_pushcfunction(L, on_new_key);
    lua_setfield(L, -2, "__newindex");
    lua_pushvalue(L, -1);
    lua_setmetatable(L, table);
    if (vm_of(L)->traversed) { /* the table may have had a metatable before, and may get one again */
        lua_pushnil(L);
        remember(L, table);
    }
    return index;
}

/* For a table with a metatable of its own. A traversal that began before the table got the metatable stays in
 * its index. */
static bool keeps_jit_order(lua_State *L, int table, bool begins) {
    if (vm_slot_count(L, table) <= SORTED_SLOTS_MAX) return false;
    recall(L, table);
    bool has_index = lua_istable(L, -1);
    lua_pop(L, 1);
    if (has_index && begins) {
        lua_pushnil(L);
        remember(L, table);
    }
    return begins || !has_index;
}

void traversal_before_setmetatable(lua_State *L, int table) {
    struct key_index *index = push_hidden(L, table);
    if (index && index->cursor.latest && !index->is_stale)
        remember(L, table);
    else if (index)
        lua_pop(L, 1);
    if (index || !has_metatable(L, table) || !keeps_jit_order(L, table, false)) return;
    lua_pushboolean(L, 0);
    remember(L, table);
}

/* A traversal keeps its order if its table loses the metatable. */
static bool steps_in_jit_order(lua_State *L, int table) {
    bool begins = lua_isnil(L, -1);
    if (has_metatable(L, table)) return keeps_jit_order(L, table, begins);
    recall(L, table);
    bool has_begun = lua_isboolean(L, -1) && !lua_toboolean(L, -1);
    lua_pop(L, 1);
    return has_begun && !begins;
}

/* Pushes the holder of a table that has no hidden metatable. Returns NULL and pushes nothing if a search for
 * the lowest key is cheaper, as when a script only asks whether the table is empty. */
static struct key_index *push_other_holder(lua_State *L, int table) {
    bool begins = lua_isnil(L, -1), is_plain = !has_metatable(L, table);
    recall(L, table);
    int entry = lua_type(L, -1);
    if (!is_plain && !begins && entry == LUA_TTABLE) return index_in(L);
    lua_pop(L, 1);
    if (begins && (!is_plain || entry == LUA_TNIL)) {
        lua_pushboolean(L, 1);
        remember(L, table);
        return NULL;
    }
    if (is_plain) return attach_holder(L, table);
    struct key_index *index = push_holder(L, table);
    lua_pushvalue(L, -1);
    remember(L, table);
    return index;
}

/* --- steps: each replaces the key on top of the stack, as lua_next does --- */

static int step_to_lowest(lua_State *L, int table) {
    struct table_key lowest;
    bool is_found = false;
    for (lua_pushnil(L); lua_next(L, table); vm_tick(L)) {
        lua_pop(L, 1);
        struct table_key key = table_key_at(L, -1);
        if (is_found && table_key_compare(&key, &lowest) > 0) continue;
        is_found = true;
        lowest = key;
        lua_copy(L, -1, -2);
    }
    if (!is_found) {
        lua_pop(L, 1);
        return 0;
    }
    lua_pushvalue(L, -1);
    lua_rawget(L, table);
    return 1;
}

/* Here and below, `holder` and `key` are stack indexes that pushes do not shift. */
static bool is_latest(lua_State *L, int holder, const struct key_cursor *cursor, int key) {
    lua_rawgeti(L, holder, (int)cursor->latest);
    bool is_equal = lua_rawequal(L, -1, key) && !lua_isnil(L, key);
    lua_pop(L, 1);
    return is_equal;
}

/* The id that a traversal continues after. */
static uint32_t find(lua_State *L, struct key_index *index, int key) {
    struct table_key sought = table_key_at(L, key);
    return lua_isnil(L, key) ? 0 : key_index_floor(index, &sought);
}

/* Pushes the next key and its value. At the end it pushes nothing, and returns false. */
static bool advance(lua_State *L, int table, int holder, struct key_index *index, struct key_cursor *cursor) {
    uint32_t before = cursor->latest;
    cursor->latest = 0;
    for (uint32_t id; (id = index->nodes[before].next) != 0; vm_tick(L)) {
        if (id > cursor->ids_visited) {
            before = id;
            continue;
        }
        lua_rawgeti(L, holder, (int)id);
        lua_pushvalue(L, -1);
        lua_rawget(L, table);
        if (!lua_isnil(L, -1)) {
            cursor->latest = id;
            return true;
        }
        key_index_remove_next(index, before);
        lua_rawseti(L, holder, (int)id);
        lua_pop(L, 1);
    }
    return false;
}

/* Also pops the holder, which is above the key. */
static int step_in_index(lua_State *L, int table, struct key_index *index) {
    int holder = lua_gettop(L), key = holder - 1;
    if (!is_latest(L, holder, &index->cursor, key)) {
        lua_pushvalue(L, key);
        if (!lua_isnil(L, key)) lua_next(L, table); /* raises the error for a key that the table never had */
        lua_settop(L, index->is_stale ? key : holder);
        if (index->is_stale) index = attach_holder(L, table);
        index->cursor = (struct key_cursor){find(L, index, key), index->ids_used};
    }
    if (!advance(L, table, holder, index, &index->cursor)) {
        lua_pop(L, 2);
        return 0;
    }
    lua_replace(L, holder);
    lua_replace(L, key);
    return 1;
}

static int step_in_view(lua_State *L, int view) {
    int inside = lua_gettop(L);
    frozen_push_inside(L, view);
    lua_insert(L, inside);
    int has_entry = traversal_next(L, inside);
    lua_remove(L, inside);
    return has_entry;
}

int traversal_next_sorted(lua_State *L, int table) {
    struct key_index *index = push_hidden(L, table);
    if (index) return step_in_index(L, table, index);
    if (frozen_is(L, table)) return step_in_view(L, table);
    if (steps_in_jit_order(L, table)) return lua_next(L, table);
    index = push_other_holder(L, table);
    if (index == NULL) return step_to_lowest(L, table);
    if (step_in_index(L, table, index)) return 1;
    lua_pushnil(L); /* the holder must not keep the keys of a weak table alive */
    remember(L, table);
    return 0;
}

int traversal_lua_next(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    if (lua_gettop(L) != 2) lua_settop(L, 2);
    if (traversal_next(L, 1)) return 2;
    lua_pushnil(L);
    return 1;
}

/* --- loops with pairs --- */

struct loop {
    struct key_index *index; /* in the holder; NULL before the first step and after the last */
    struct key_cursor cursor;
};
#define LOOP        lua_upvalueindex(1)
#define LOOP_TABLE  lua_upvalueindex(2)
#define LOOP_HOLDER lua_upvalueindex(3)

static void begin_loop(lua_State *L, struct loop *loop) {
    struct key_index *index = push_hidden(L, 1);
    if (index == NULL && has_metatable(L, 1))
        index = push_holder(L, 1);
    else if (index == NULL || index->is_stale)
        index = attach_holder(L, 1);
    lua_replace(L, LOOP_HOLDER);
    *loop = (struct loop){index, {0, index->ids_used}};
}

static int step_in_loop(lua_State *L) {
    struct loop *loop = lua_touserdata(L, LOOP);
    if (lua_gettop(L) != 2 || !lua_rawequal(L, 1, LOOP_TABLE)) return traversal_lua_next(L);
    if (loop->index == NULL || !is_latest(L, LOOP_HOLDER, &loop->cursor, 2)) {
        if (lua_isnil(L, 2)) begin_loop(L, loop);
        if (loop->index == NULL) return traversal_lua_next(L);
        loop->cursor.latest = find(L, loop->index, 2);
    }
    if (advance(L, 1, LOOP_HOLDER, loop->index, &loop->cursor)) return 2;
    loop->index = NULL;
    lua_pushnil(L);
    lua_copy(L, -1, LOOP_HOLDER); /* the loop must not keep the keys of a weak table alive */
    return 1;
}

bool traversal_push_iterator(lua_State *L) {
    if (frozen_is(L, 1)) {
        lua_pushcfunction(L, traversal_lua_next);
        return true;
    }
    if (traversal_get_metatable(L, 1) && keeps_jit_order(L, 1, true)) return false;
    *(struct loop *)lua_newuserdata(L, sizeof(struct loop)) = (struct loop){0};
    lua_pushvalue(L, 1);
    lua_pushnil(L);
    lua_pushcclosure(L, step_in_loop, 3);
    return true;
}
