/* LuaJIT seeds its hashes from the system, so its memory differs between two runs. That would change when
 * values leave, and a seed would not replay. So here it does not count as the server's. */
#include "common/base/mem.h"
#include "tests/sim/wrap.h"
#include <luajit-2.1/lua.h>

static void *allocate(void *owner, void *ptr, size_t old, size_t size) {
    static struct mem_account account;
    struct mem_account *outside = mem_account_enter(&account);
    void *moved = size ? mem_realloc(ptr, size) : NULL;
    if (size == 0) mem_free(ptr);
    mem_account_enter(outside);
    return moved;
}

WRAP(lua_State *, lua_newstate, lua_Alloc counting, void *owner) {
    return __real_lua_newstate(allocate, owner);
}
