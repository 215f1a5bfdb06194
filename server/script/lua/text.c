/* A growing buffer whose memory is a Lua userdata in a fixed stack slot. See text.h. */
#include "server/script/lua/text.h"
#include "server/script/lua/vm.h"

#define TEXT_CAP_MIN 256

void text_begin(struct text *t, lua_State *L) {
    luaL_checkstack(L, 8, "too many results");
    lua_pushnil(L);
    *t = (struct text){.L = L, .slot = lua_gettop(L)};
}

void text_grow(struct text *t, size_t more) {
    size_t cap = t->cap ? t->cap * 2 : TEXT_CAP_MIN;
    if (cap < t->len + more) cap = t->len + more;
    vm_tick(t->L);
    char *ptr = lua_newuserdata(t->L, cap);
    if (t->len) memcpy(ptr, t->ptr, t->len);
    lua_replace(t->L, t->slot);
    t->ptr = ptr;
    t->cap = cap;
}

void text_push(struct text *t) {
    lua_pushlstring(t->L, t->len ? t->ptr : "", t->len);
}
