/* Fuzzes scripts, and the input of the Lua libraries that we implement.
 *
 *      first byte   rest
 *      0            a script, which is compiled and run with limits on instructions and memory
 *      1 … 6        arguments for cjson, cmsgpack, struct and patterns: see `checks`
 *      7            a payload of FUNCTION RESTORE
 *
 * Decoded values must survive encoding and decoding again, and no memory may leak. */
#include "common/base/mem.h"
#include "server/script/function_dump.h"
#include "server/script/lib/libraries.h"
#include "server/script/lua/source.h"
#include "server/script/lua/vm.h"
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define STEPS        20000
#define MEMORY_BYTES ((size_t)32 << 20)

/* The VM is interrupted at every instruction, and regularly inside long C functions. After STEPS interrupts
 * the script is stopped. */
static void on_interrupt(void *owner, lua_State *L) {
    unsigned *steps = owner;
    vm_clear_interrupt(vm_of(L), L, 1);
    if (++*steps > STEPS) luaL_error(L, "enough");
}

static const char *const checks[] = {
    "local ok, value = pcall(cjson.decode, ...) if not ok then return end "
    "local text = cjson.encode(value) assert(cjson.encode(cjson.decode(text)))",
    "local ok, value = pcall(cmsgpack.unpack, ...) if not ok then return end "
    "local bytes = cmsgpack.pack(value) cmsgpack.unpack(bytes)",
    "local format, rest = string.match(..., '^([^|]*)|(.*)$') if format then pcall(struct.unpack, format, "
    "rest) "
    "pcall(struct.size, format) end",
    "local format, rest = string.match(..., '^([^|]*)|(.*)$') if format then pcall(struct.pack, format, "
    "rest, 5, rest, 7.5) end",
    "local pattern, text = string.match(..., '^([^|]*)|(.*)$') if pattern then local from, to = "
    "string.find(text, pattern) "
    "assert(from == nil or (from >= 1 and to <= #text)) for a in string.gmatch(text, pattern) do end end",
    "local pattern, text = string.match(..., '^([^|]*)|(.*)$') if pattern then string.gsub(text, pattern, "
    "'<%0%1>') end",
};
#define CHECKS (sizeof(checks) / sizeof(checks[0]))

static int open_libraries(lua_State *L) {
    libraries_open(L);
    lua_settop(L, VM_SLOTS);
    return VM_SLOTS;
}

static void run(struct vm *vm, unsigned choice, struct slice input) {
    lua_State *L = vm->L;
    const char *text = choice ? checks[choice - 1] : input.ptr;
    size_t len = choice ? strlen(text) : input.len;
    vm_enter(vm);
    vm_interrupt(vm);
    if (source_load(L, (struct slice){text, len}, "@user_script", true) == 0) {
        lua_pushlstring(L, input.ptr, input.len);
        lua_pcall(L, 1, 0, 0);
    }
}

static void restore(struct slice payload) {
    struct libraries libraries = {0};
    struct buf error = {0};
    function_dump_read(payload, &libraries, &error);
    libraries_clear(&libraries);
    buf_deinit(&error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size < 2) return 0;
    struct mem_account account = {0}, *outer = mem_account_enter(&account);
    char *copy = mem_strndup((const char *)data + 1, size - 1);
    struct slice input = {copy, size - 1};
    unsigned choice = data[0] % (CHECKS + 2);
    if (choice > CHECKS) {
        restore(input);
    } else {
        unsigned steps = 0;
        struct vm *vm = vm_create(on_interrupt, &steps, 1, open_libraries);
        vm->bytes_max = MEMORY_BYTES;
        run(vm, choice, input);
        vm_destroy(&vm);
    }
    mem_free(copy);
    must(account.used == 0);
    mem_account_enter(outer);
    return 0;
}
