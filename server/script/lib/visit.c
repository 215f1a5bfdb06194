/* See visit.h. The Lua stack holds each entered table, and above a map the key of its current entry. */
#include "server/script/lib/visit.h"
#include "server/script/lua/traversal.h"
#include "server/script/lua/vm.h"
#include <limits.h>

void visit_begin(struct visit *v, lua_State *L) {
    v->L = L;
    v->depth = 0;
    v->items = 0;
    v->level = (struct visit_level){.method = VISIT_OUTSIDE};
    text_begin_in(&v->outer, L, v->outer_buffer, sizeof(v->outer_buffer));
    text_begin_in(&v->keys, L, v->keys_buffer, sizeof(v->keys_buffer));
}

/* The collector must not remove entries that have been counted, or free keys that have been listed. */
static void copy_if_weak(lua_State *L) {
    if (!luaL_getmetafield(L, -1, "__mode")) return;
    lua_pop(L, 1);
    lua_newtable(L);
    for (lua_pushnil(L); lua_next(L, -3); vm_tick(L)) {
        lua_pushvalue(L, -2);
        lua_insert(L, -2);
        lua_rawset(L, -4);
    }
    lua_replace(L, -2);
}

struct visit_survey visit_survey(lua_State *L) {
    struct visit_survey survey = {.other_type = LUA_TNIL};
    copy_if_weak(L);
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
        if (++survey.keys % 1024 == 0) vm_tick(L);
        int type = lua_type(L, -2);
        if (type == LUA_TNUMBER) {
            double key = lua_tonumber(L, -2);
            if (key < 1 || key > INT_MAX || key != (int)key) continue;
            survey.indexes++;
            if ((int)key > survey.index_max) survey.index_max = (int)key;
        } else if (type != LUA_TSTRING) {
            survey.other_type = type;
        }
    }
    return survey;
}

static inline void enter(struct visit *v, int method, size_t steps) {
    text_add(&v->outer, &v->level, sizeof(v->level));
    v->level = (struct visit_level){.method = method, .steps = steps, .keys_offset = v->keys.len};
    v->depth++;
}

void visit_enter_array(struct visit *v, int length) {
    enter(v, VISIT_BY_INDEX, (size_t)length);
}

void visit_enter_map(struct visit *v, struct visit_survey survey) {
    bool has_order = survey.other_type == LUA_TNIL && survey.keys <= ORDER_KEYS_MAX;
    enter(v, has_order ? VISIT_BY_ORDER : VISIT_BY_NEXT, 2 * (size_t)survey.keys);
    if (has_order) {
        size_t bytes = (size_t)survey.keys * sizeof(struct order_key);
        order_keys(v->L, (void *)text_reserve(&v->keys, bytes));
        v->keys.len += bytes;
    } else {
        lua_pushnil(v->L);
    }
}

static enum visit_step leave(struct visit *v) {
    if (v->level.method == VISIT_OUTSIDE) return VISIT_DONE;
    enum visit_step step = v->level.method == VISIT_BY_INDEX ? VISIT_ARRAY_END : VISIT_MAP_END;
    lua_pop(v->L, v->level.method == VISIT_BY_NEXT ? 2 : 1);
    v->keys.len = v->level.keys_offset;
    v->outer.len -= sizeof(v->level);
    memcpy(&v->level, v->outer.ptr + v->outer.len, sizeof(v->level));
    v->depth--;
    return step;
}

enum visit_step visit_next(struct visit *v) {
    lua_State *L = v->L;
    if (v->level.steps_done == v->level.steps) return leave(v);
    size_t step = v->level.steps_done++;
    if (++v->items % 64 == 0) vm_tick(L);
    if (v->level.method == VISIT_BY_INDEX) {
        lua_rawgeti(L, -1, (int)step + 1);
        return VISIT_VALUE;
    }
    if (step % 2) {
        if (v->level.method == VISIT_BY_ORDER)
            lua_rawget(L, -2); /* otherwise the traversal has pushed the value */
        return VISIT_VALUE;
    }
    if (v->level.method == VISIT_BY_NEXT) {
        if (!traversal_next(L, lua_gettop(L) - 1)) luaL_error(L, "table was changed by an unfinished sort");
        lua_pushvalue(L, -2);
        return VISIT_KEY;
    }
    const struct order_key *keys = (void *)(v->keys.ptr + v->level.keys_offset), *key = &keys[step / 2];
    if (key->text)
        lua_pushlstring(L, key->text, key->len);
    else
        lua_pushnumber(L, key->number);
    lua_pushvalue(L, -1);
    return VISIT_KEY;
}
