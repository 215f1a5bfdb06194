/* Fuzzes the parsers of cjson, cmsgpack and struct. The first byte selects the library, and the rest is its
 * input; for struct, a format and data with a | between them. A decoded value must survive encoding and
 * decoding, and the three functions of struct must agree on the size. */
#include "server/script/lib/libraries.h"
#include "server/script/lua/vm.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char check[] =
    "local choice, input = ...\n"
    "local function same(a, b, tolerance, depth)\n"
    "  if type(a) == 'number' then return a == b or a ~= a or math.abs(1 - b / a) < tolerance end\n"
    "  if type(a) ~= 'table' or depth == 0 then return a == b or depth == 0 end\n"
    "  for k, v in pairs(a) do\n"
    "    if type(k) ~= 'table' and not same(v, b[k], tolerance, depth - 1) then return false end\n"
    "  end\n"
    "  return true\n"
    "end\n"
    "if choice % 3 == 0 then\n"
    "  cjson.encode_invalid_numbers(true)\n"
    "  cjson.decode_invalid_numbers(choice % 2 == 0)\n"
    "  cjson.decode_array_with_array_mt(choice > 127)\n"
    "  local ok, value = pcall(cjson.decode, input)\n"
    "  cjson.decode_invalid_numbers(true)\n"
    "  assert(not ok or same(value, cjson.decode(cjson.encode(value)), 1e-12, 1000))\n"
    "elseif choice % 3 == 1 then\n"
    "  pcall(cmsgpack.unpack_limit, input, choice % 4, choice % 5)\n"
    "  local ok, value = pcall(cmsgpack.unpack, input)\n"
    "  if not ok then return end\n"
    "  local ok, again = pcall(cmsgpack.unpack, cmsgpack.pack(value))\n"
    "  assert(ok and same(value, again, 0, 16) or again == 'table index is nil')\n" /* a key was too deep */
    "else\n"
    "  local format, bytes = input:match('^([^|]*)|?(.*)')\n"
    "  pcall(struct.unpack, format, bytes, choice - 128)\n"
    "  local values, is_fixed, size = {pcall(struct.unpack, format, bytes)}, pcall(struct.size, format)\n"
    "  local _, packed = pcall(struct.pack, format, unpack(values, 2))\n"
    "  assert(not (values[1] and is_fixed) or (#packed == size and values[#values] == size + 1))\n"
    "end\n";

static int open_libraries(lua_State *L) {
    libraries_open(L);
    lua_settop(L, VM_SLOTS);
    return VM_SLOTS;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct vm *vm; /* shared for speed; the check sets every setting that it changes */
    if (size == 0 || size > 4096) return 0; /* more results than that may not fit on the Lua stack */
    if (!vm) {
        vm = vm_create(NULL, NULL, 1, open_libraries);
        if (luaL_loadstring(vm->L, check)) panic("%s", lua_tostring(vm->L, -1));
    }
    vm_enter(vm);
    lua_pushvalue(vm->L, -1);
    lua_pushinteger(vm->L, data[0]);
    lua_pushlstring(vm->L, (const char *)data + 1, size - 1);
    if (lua_pcall(vm->L, 2, 0, 0)) panic("%s", lua_tostring(vm->L, -1));
    return 0;
}
