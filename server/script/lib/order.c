/* Sorts a table's keys by the hash slot that they would have in Lua 5.1. See order.h. */
#include "server/script/lib/order.h"
#include <stdlib.h>
#include <string.h>

/* Lua 5.1's string hash: it samples at most 32 characters, starting from the end. */
static uint32_t hash_text(const char *text, size_t len) {
    uint32_t hash = (uint32_t)len;
    size_t step = (len >> 5) + 1;
    for (size_t at = len; at >= step; at -= step)
        hash ^= (hash << 5) + (hash >> 2) + (unsigned char)text[at - 1];
    return hash;
}

static int compare(const void *a, const void *b) {
    const struct order_key *x = a, *y = b;
    if (!x->text || !y->text) {
        if (x->text || y->text) return x->text ? 1 : -1; /* numbers come first */
        return x->number < y->number ? -1 : x->number > y->number;
    }
    if (x->slot != y->slot) return x->slot < y->slot ? -1 : 1;
    int by_bytes = memcmp(x->text, y->text, x->len < y->len ? x->len : y->len);
    if (by_bytes) return by_bytes;
    return x->len < y->len ? -1 : x->len > y->len;
}

void order_keys(lua_State *L, struct order_key *keys) {
    size_t count = 0, texts = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
        struct order_key *key = &keys[count++];
        *key = (struct order_key){0};
        if (lua_type(L, -2) == LUA_TNUMBER) {
            key->number = lua_tonumber(L, -2);
        } else {
            key->text = lua_tolstring(L, -2, &key->len);
            texts++;
        }
    }
    if (count < 2) return;
    uint32_t places = 1;
    while (places < texts)
        places *= 2;
    for (size_t i = 0; i < count; i++)
        keys[i].slot = hash_text(keys[i].text, keys[i].len) & (places - 1);
    qsort(keys, count, sizeof(*keys), compare);
}
