/* The order in which cjson and cmsgpack write the keys of a table. It must be deterministic, or a script
 * would produce different text after a restart; LuaJIT's own order changes with each start. It matches the
 * order of Redis's Lua as long as no two keys collide in its hash table. */
#ifndef TORC_SCRIPT_ORDER_H
#define TORC_SCRIPT_ORDER_H

#include <luajit-2.1/lua.h>
#include <stddef.h>
#include <stdint.h>

#define ORDER_KEYS_MAX 65536 /* more keys would take too long to sort without an interruption */

struct order_key {
    const char *text; /* NULL: a number */
    size_t len;
    double number;
    uint32_t slot;
};

/* Lists all keys of the table on top of the stack, which must be strings and numbers. */
void order_keys(lua_State *L, struct order_key *keys);

#endif
