/* How Lua 5.1 source is rewritten for LuaJIT. tests/tcl/unit/script_language.tcl checks what the result does.
 */
#include "common/base/rng.h"
#include "server/script/lua/rewrite.h"
#include "tests/unit/support/test.h"

#define LIST "(('')['" REWRITE_LIST_HELPER "']("

static const char *rewritten(const char *script) {
    static struct buf out;
    buf_clear(&out);
    return rewrite_code(slice_of(script), REWRITE_ALL, &out) == REWRITE_CHANGED ? buf_cstr(&out) : script;
}

static const char *unescaped(const char *script) {
    static struct buf out;
    buf_clear(&out);
    return rewrite_escapes(slice_of(script), &out) ? buf_cstr(&out) : script;
}

static void top_level_calls_are_wrapped(void **state) {
    assert_string_equal(rewritten("return f(1)"), "return( f(1))");
    assert_string_equal(rewritten("if x then return f(1) else return g{2} end"),
                        "if x then return( f(1)) else return( g{2}) end");
    assert_string_equal(rewritten("return f(1); -- end"), "return( f(1)); -- end");
    assert_string_equal(rewritten("return f\n'text'"), "return( f\n'text')");
}

static void functions_wrap_only_builtin_calls(void **state) {
    assert_string_equal(rewritten("local function f() return f() end"), "local function f() return f() end");
    assert_string_equal(rewritten("local function f() return redis.call('get', k) end"),
                        "local function f() return( redis.call('get', k)) end");
    assert_string_equal(rewritten("function f() return cjson.decode(text) end"),
                        "function f() return( cjson.decode(text)) end");
    assert_string_equal(rewritten("function f() return cjson.new() end"),
                        "function f() return cjson.new() end");
    assert_string_equal(rewritten("function f() return redis.call('get', k) .. g() end"),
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
        assert_string_equal(rewritten(scripts[i]), scripts[i]);
}

static void only_unknown_escapes_lose_their_backslash(void **state) {
    assert_string_equal(unescaped("'\\.' .. \"\\-\\u0041\\x4g\""), "'.' .. \"-u0041x4g\"");
    const char *known = "'\\\\.\\n\\x41\\z \\65\\'' .. [[\\.]] -- '\\.'";
    assert_string_equal(unescaped(known), known);
}

static void arg_is_declared_where_it_is_named(void **state) {
    assert_string_equal(rewritten("function f(...) return arg end"),
                        "function f(...)local arg=('')['" REWRITE_ARG_HELPER "'](...)do end  return arg end");
    assert_string_equal(rewritten("function f(...) return ..., arg end"),
                        "function f(...)local arg  return ..., arg end");
    assert_string_equal(rewritten("function f(...) return t.arg end"), "function f(...) return t.arg end");
    assert_string_equal(rewritten("function f(a) return arg end"), "function f(a) return arg end");
}

static void only_functions_that_pass_their_dots_try_a_fresh_stack(void **state) {
    assert_non_null(strstr(rewritten("function f(...) g(1, (h(...))) end"), REWRITE_STACK_HELPER));
    assert_null(strstr(rewritten("function f(...) local a, b = ... g(a) end"), REWRITE_STACK_HELPER));
    assert_null(strstr(rewritten("function f(...) return redis.call(...) end"), REWRITE_STACK_HELPER));
    assert_null(strstr(rewritten("g(function(...) return ... end)"), REWRITE_STACK_HELPER));
}

static void lists_that_may_hold_nil_get_no_spare_slot(void **state) {
    assert_string_equal(rewritten("x = {...}"), "x = " LIST "...))");
    assert_string_equal(rewritten("g{a; f(),}"), "g" LIST "a, f()))");
    assert_string_equal(rewritten("x = {1, nil, 3}"), "x = " LIST "1, nil, 3))");
    assert_string_equal(rewritten("x = {'a', b, -1}"), "x = {'a' or nil, b, -1 or nil}");
    static const char *const unchanged[] = {"x = {1, 2, c}", "x = {a, b, c}",
                                            "x = {k = f()}", "x = {redis.call('get', k)}",
                                            "x = {f()}[1]",  "x = {f(),,}"};
    for (size_t i = 0; i < sizeof(unchanged) / sizeof(unchanged[0]); i++)
        assert_string_equal(rewritten(unchanged[i]), unchanged[i]);
}

static size_t count_lines(const struct buf *text) {
    size_t count = 0;
    for (size_t i = 0; i < text->len; i++)
        count += text->ptr[i] == '\n';
    return count;
}

/* Arbitrary tokens keep the edits in order, which is asserted, and keep the number of lines. */
static void invalid_text_is_survived(void **state) {
    static const char *const words[] = {
        "{",   "}", "(",  ")",        "[",          ",",     ";",    "f",      "arg",   "...", "1", "nil",
        "'\\", "=", "\n", " return ", " function ", " end ", " do ", " else ", " and ", "--",  ":"};
    struct rng rng;
    rng_seed(&rng, 1);
    for (int round = 0; round < 50000; round++) {
        struct buf text = {0}, out = {0};
        for (uint64_t n = 1 + rng_below(&rng, 14); n > 0; n--)
            buf_append_str(&text, words[rng_below(&rng, sizeof(words) / sizeof(words[0]))]);
        if (rewrite_code(buf_slice(&text), REWRITE_ALL, &out) == REWRITE_CHANGED)
            assert_int_equal(count_lines(&out), count_lines(&text));
        buf_deinit(&text);
        buf_deinit(&out);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(top_level_calls_are_wrapped),
        cmocka_unit_test(functions_wrap_only_builtin_calls),
        cmocka_unit_test(other_returns_are_unchanged),
        cmocka_unit_test(only_unknown_escapes_lose_their_backslash),
        cmocka_unit_test(arg_is_declared_where_it_is_named),
        cmocka_unit_test(only_functions_that_pass_their_dots_try_a_fresh_stack),
        cmocka_unit_test(lists_that_may_hold_nil_get_no_spare_slot),
        cmocka_unit_test(invalid_text_is_survived),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
