/* The order in which cjson and cmsgpack write the keys of a table. It must be deterministic, or a script
 * would produce different text after a restart; LuaJIT's own order changes with each start. It matches the
 * order of Redis's Lua as long as no two keys collide in its hash table. */
#ifndef TORC_SCRIPT_ORDER_H
#define TORC_SCRIPT_ORDER_H

#include <luajit-2.1/lua.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ORDER_OWN 8

struct order_key {
    const char *text; /* NULL: a number */
    size_t len;
    double number;
    uint32_t slot;
};

struct order {
    struct order_key own[ORDER_OWN], *keys;
    int count;
};

/* Orders the keys of the table on top of the stack. Pushes one value, which must stay there while `o` is
 * used. Returns false if a key is neither a string nor a number. */
bool order_begin(struct order *o, lua_State *L);
/* Pushes the key at position `i` (from 0) and its value. `table` is the table's stack index. */
void order_push(const struct order *o, lua_State *L, int table, int i);

#endif
