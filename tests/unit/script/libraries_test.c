/* The Lua libraries: each expression must give the same result as in Redis. */
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "server/script/lib/libraries.h"
#include "server/script/lua/vm.h"
#include "tests/unit/support/test.h"
#include <string.h>

static int open_libraries(lua_State *L) {
    libraries_open(L);
    lua_settop(L, VM_SLOTS);
    return VM_SLOTS;
}

struct example {
    const char *code, *result;
};

/* Compares results as text: unprintable bytes as \xNN, an error as its message. */
static void try_all(const struct example *examples, size_t count) {
    struct mem_account account = {0}, *outer = mem_account_enter(&account);
    struct vm *vm = vm_create(NULL, NULL, 1, open_libraries);
    assert_non_null(vm);
    vm_enter(vm);
    for (size_t i = 0; i < count; i++) {
        struct buf code = {0}, result = {0};
        buf_printf(&code, "return tostring(%s)", examples[i].code);
        assert_int_equal(luaL_loadbufferx(vm->L, code.ptr, code.len, "@code", "t"), 0);
        lua_pcall(vm->L, 0, 1, 0);
        if (lua_istable(vm->L, -1)) lua_getfield(vm->L, -1, "err");
        size_t len, place = strlen("code:1: ");
        const char *text = lua_tolstring(vm->L, -1, &len);
        if (len > place && memcmp(text, "code:1: ", place) == 0) {
            text += place;
            len -= place;
        }
        buf_append_quoted(&result, text, len);
        result.ptr[result.len - 1] = 0;
        if (strcmp(result.ptr + 1, examples[i].result) != 0)
            fail_msg("%s gives %s, not %s", examples[i].code, result.ptr + 1, examples[i].result);
        lua_settop(vm->L, VM_SLOTS);
        buf_deinit(&code);
        buf_deinit(&result);
    }
    vm_destroy(&vm);
    assert_int_equal(account.used, 0);
    mem_account_enter(outer);
}
#define TRY(...)                                                                                             \
    do {                                                                                                     \
        const struct example examples[] = {__VA_ARGS__};                                                     \
        try_all(examples, sizeof(examples) / sizeof(examples[0]));                                           \
    } while (0)

static void json(void **state) {
    TRY({"cjson.encode({1, 2, 'x', true, cjson.null})", "[1,2,\\\"x\\\",true,null]"},
        {"cjson.encode({})", "{}"}, {"cjson.encode({a = {b = 0.1}})", "{\\\"a\\\":{\\\"b\\\":0.1}}"},
        {"cjson.encode('/\\n\\1\\226\\130\\172')", "\\\"\\\\/\\\\n\\\\u0001\\xe2\\x82\\xac\\\""},
        {"cjson.decode('[1,[2,{\"a\":\"b\"}]]')[2][2].a", "b"},
        {"cjson.decode('\"\\\\u20ac\\\\ud83d\\\\ude00\"')", "\\xe2\\x82\\xac\\xf0\\x9f\\x98\\x80"},
        {"cjson.decode('null') == cjson.null", "true"},
        {"cjson.encode({[1000] = 1})", "Cannot serialise table: excessively sparse array"},
        {"cjson.encode(function() end)", "Cannot serialise function: type not supported"},
        {"cjson.decode('[1,')", "Expected value but found T_END at character 4"},
        {"cjson.decode('{\"a\" 1}')", "Expected colon but found T_NUMBER at character 6"});
}

static void messagepack(void **state) {
    TRY({"cmsgpack.pack(1, -1, 255, 65536)", "\\x01\\xff\\xcc\\xff\\xce\\x00\\x01\\x00\\x00"},
        {"cmsgpack.pack({1, 'a'}, 0.5, nil, true)", "\\x92\\x01\\xa1a\\xca?\\x00\\x00\\x00\\xc0\\xc3"},
        {"select('#', cmsgpack.unpack('\\1\\2\\3'))", "3"}, {"cmsgpack.unpack('\\129\\161a\\7').a", "7"},
        {"cmsgpack.unpack('\\146\\1')", "Missing bytes in input."},
        {"cmsgpack.unpack('\\193')", "Bad data format in input."},
        {"cmsgpack.unpack_one('\\1\\2', 1)", "-1"});
}

static void structs(void **state) {
    TRY({"struct.pack('>I2<I2', 258, 258)", "\\x01\\x02\\x02\\x01"}, {"struct.size('!4bi4')", "8"},
        {"select(2, struct.unpack('>i2s', '\\255\\254abc\\0'))", "abc"},
        {"struct.unpack('>i2', '\\255\\254')", "-2"}, {"struct.pack('Bc0', 2, 'ab')", "\\x02ab"},
        {"#struct.pack('i0', 1)", "0"});
}

static void patterns(void **state) {
    TRY({"string.find('hello world', 'o w')", "5"}, {"string.match('key=value', '(%w+)=(%w+)')", "key"},
        {"string.gsub('hello', 'l+', function(s) return #s end)", "he2o"},
        {"string.gsub('abc', '%w', '%0%0')", "aabbcc"}, {"string.match('f(a(b)c)d', '%b()')", "(a(b)c)"},
        {"(('x'):rep(2^20 + 2) .. 'abcdef'):find('abc')", "1048579"}, /* across two search windows */
        {"(('x'):rep(2^20 + 4) .. 'abcdef'):find('abc')", "1048581"},
        /* The program that is running outlives its cache. */
        {"('ab'):gsub('.', function(c) for i = 1, 600 do c:gsub(i, '') end collectgarbage() return 1 end)",
         "11"},
        {"string.match('THE (quick) fox', '%f[%a]%l+')", "quick"},
        {"string.match('  x  ', '^%s*(.-)%s*$')", "x"}, {"string.match('abc', '()b()')", "2"},
        {"string.format('%q', 'a\\0\\n')", "\\\"a\\\\000\\\\\\n\\\""});
}

static void bits(void **state) {
    TRY({"bit.tohex(255)", "000000ff"}, {"bit.tohex(-1, -8)", "FFFFFFFF"}, {"bit.band(0xff, 0x0f)", "15"},
        {"bit.tohex(1, -2147483648)", "00000001"}, {"bit.lshift(1, 31)", "-2147483648"});
}

/* Keys are written in Redis's order, whatever LuaJIT's hash seed is. */
static void key_order_is_deterministic(void **state) {
    for (int start = 0; start < 5; start++)
        TRY({"cjson.encode({x = nil, y = 5, z = {a = 1, b = 2, c = 3}})",
             "{\\\"y\\\":5,\\\"z\\\":{\\\"a\\\":1,\\\"c\\\":3,\\\"b\\\":2}}"},
            {"cjson.encode({name = 'a', [3] = 4})", "{\\\"3\\\":4,\\\"name\\\":\\\"a\\\"}"},
            {"cmsgpack.pack({x = 1, y = 5, z = 2})", "\\x83\\xa1y\\x05\\xa1x\\x01\\xa1z\\x02"},
            {"#cjson.encode(cjson.decode('{\"a\":1,\"b\":1,\"c\":1,\"d\":1,\"e\":1,\"f\":1,\"g\":1,\"h\":1,"
             "\"i\":1}'))",
             "55"});
}

#define NESTED(depth) "('[{\"a\":'):rep(" #depth " / 2) .. 1 .. ('}]'):rep(" #depth " / 2)"

static void nesting_is_limited(void **state) {
    TRY({"cjson.encode(cjson.decode(" NESTED(1000) ")) == " NESTED(1000), "true"},
        {"cjson.encode({cjson.decode(" NESTED(1000) ")})", "Cannot serialise, excessive nesting (1001)"},
        {"cjson.decode(" NESTED(1002) ")", "Found too many nested data structures (1001) at character 3001"},
        {"cjson.decode_max_depth(1e6) and pcall(cjson.decode, " NESTED(20000) ")", "false"},
        {"#cmsgpack.pack(cmsgpack.unpack(('\\145'):rep(3000) .. 1))", "17"},
        {"pcall(cmsgpack.unpack, ('\\145'):rep(20000) .. 1)", "false"});
}

/* The growing output starts collections, which must not take entries from under the encoder. */
static void weak_table_is_encoded_whole(void **state) {
    TRY({"(function() local t, long, count = {}, ('x'):rep(50000), 0 "
         "for i = 1, 200 do t['key' .. i] = {long} end collectgarbage() "
         "for _ in pairs(cmsgpack.unpack(cmsgpack.pack(setmetatable(t, {__mode = 'v'})))) do "
         "count = count + 1 end return count end)()",
         "200"});
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(json),
        cmocka_unit_test(messagepack),
        cmocka_unit_test(structs),
        cmocka_unit_test(patterns),
        cmocka_unit_test(bits),
        cmocka_unit_test(key_order_is_deterministic),
        cmocka_unit_test(nesting_is_limited),
        cmocka_unit_test(weak_table_is_encoded_whole),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
