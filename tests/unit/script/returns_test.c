/* Which returns are parenthesised so that LuaJIT keeps the caller's frame. */
#include "server/script/returns.h"
#include "tests/unit/support/test.h"

static const char *keep(const char *script) {
    static struct buf out;
    buf_clear(&out);
    returns_keep_frames(slice_of(script), &out);
    return buf_cstr(&out);
}

static void top_level_calls_are_wrapped(void **state) {
    assert_string_equal(keep("return f(1)"), "return( f(1))");
    assert_string_equal(keep("if x then return f(1) else return g{2} end"),
                        "if x then return( f(1)) else return( g{2}) end");
    assert_string_equal(keep("return f(1); -- end"), "return( f(1)); -- end");
    assert_string_equal(keep("return f\n'text'"), "return( f\n'text')");
}

static void functions_wrap_only_builtin_calls(void **state) {
    assert_string_equal(keep("local function f() return f() end"), "local function f() return f() end");
    assert_string_equal(keep("local function f() return redis.call('get', k) end"),
                        "local function f() return( redis.call('get', k)) end");
    assert_string_equal(keep("function f() return cjson.decode(text) end"),
                        "function f() return( cjson.decode(text)) end");
    assert_string_equal(keep("function f() return cjson.new() end"), "function f() return cjson.new() end");
    assert_string_equal(keep("function f() return redis.call('get', k) .. g() end"),
                        "function f() return redis.call('get', k) .. g() end");
}

static void other_returns_are_unchanged(void **state) {
    static const char *const scripts[] = {
        "return",           "return 1",           "return f(1), 2",
        "return a.b",       "return 'f(1)' .. x", "return [[ return f() ]] .. [==[ ]] f() ]==] .. x",
        "-- return f(1)\n", "--[[ return f() ]]", "local s = \"return f(\\\"1\\\")\"",
        "return (",         "return f(",          "end end return f)",
    };
    for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++)
        assert_string_equal(keep(scripts[i]), scripts[i]);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(top_level_calls_are_wrapped),
        cmocka_unit_test(functions_wrap_only_builtin_calls),
        cmocka_unit_test(other_returns_are_unchanged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
