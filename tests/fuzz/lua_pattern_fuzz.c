/* Fuzzes the compiler and the matcher of Lua patterns. The input is a pattern, a newline and a subject.
 *
 * Unlike in script_fuzz.c, both are in blocks of their exact size, so that reading one byte too many is
 * found. Matches must lie in the subject in ascending order, and captures must be parts of their match. */
#include "common/base/mem.h"
#include "server/script/lib/pattern.h"
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define TICKS_MAX 5000 /* backtracking can take exponential time */

struct input {
    char *source;
    struct slice subject;
    unsigned ticks;
};

static void on_interrupt(void *owner, lua_State *L) {
    struct input *input = owner;
    if (++input->ticks > TICKS_MAX) luaL_error(L, "enough");
}

static int open_nothing(lua_State *L) {
    return 0;
}

static int scan_all(lua_State *L) {
    const struct input *input = lua_touserdata(L, 1);
    struct pattern_scan scan = {.pattern = pattern_compile(L, input->source, input->subject.len % 2),
                                .subject = input->subject};
    for (size_t offset = 0; pattern_next(L, &scan); offset = scan.offset) {
        size_t start = (size_t)(scan.found.ptr - scan.subject.ptr), end = start + scan.found.len;
        must(offset <= start && start <= end && end <= scan.subject.len);
        must(scan.offset > start && scan.offset >= end);
        for (int group = 0; group < scan.groups; group++) {
            pattern_push_group(L, &scan, group);
            if (lua_type(L, -1) == LUA_TNUMBER)
                must((size_t)lua_tointeger(L, -1) - 1 - start <= scan.found.len);
            else
                must(memmem(scan.found.ptr, scan.found.len, lua_tostring(L, -1), lua_objlen(L, -1)) != NULL);
            lua_pop(L, 1);
        }
    }
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const char *text = (const char *)data, *newline = memchr(text, '\n', size);
    if (newline == NULL) return 0;
    size_t len = (size_t)(newline - text);
    struct input input = {mem_strndup(text, len), {newline + 1, size - len - 1}, 0};
    struct vm *vm = vm_create(on_interrupt, &input, 1, open_nothing);
    vm->interrupted = 1;
    lua_cpcall(vm->L, scan_all, &input);
    vm_destroy(&vm);
    mem_free(input.source);
    return 0;
}
