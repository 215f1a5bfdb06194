/* The byte string against a plain array. */
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#include <string.h>

static void an_empty_one_is_valid(void **state) {
    struct buf b = {0};
    assert_string_equal(buf_cstr(&b), "");
    buf_append(&b, NULL, 0);
    assert_string_equal(buf_cstr(&b), "");
    buf_clear(&b);
    buf_deinit(&b);
    buf_deinit(&b);
    assert_null(b.ptr);
}

static void random_appends(void **state) {
    struct rng rng = test_rng();
    static char model[1 << 16];
    struct mem_account account = {0}, *before = mem_account_enter(&account);
    for (int round = 0; round < test_rounds(50); round++) {
        struct buf b = {0};
        size_t len = 0;
        while (len < 40000) {
            char piece[3000];
            size_t n = rng_below(&rng, rng_below(&rng, 4) ? 50 : sizeof(piece) - 1);
            test_letters(&rng, piece, n, 26);
            piece[n] = '\0';
            switch (rng_below(&rng, 6)) {
            case 0: buf_append(&b, piece, n); break;
            case 1: buf_append_str(&b, piece); break;
            case 2: buf_append_slice(&b, (struct slice){piece, n}); break;
            case 3: buf_printf(&b, "%s", piece); break;
            case 4:
                n = 1;
                piece[0] = 'z';
                buf_append_char(&b, 'z');
                break;
            default: buf_reserve(&b, n); n = 0;
            }
            memcpy(model + len, piece, n);
            len += n;
            assert_int_equal(b.len, len);
            if (rng_below(&rng, 50) == 0) {
                assert_int_equal(strlen(buf_cstr(&b)), len);
                assert_memory_equal(buf_slice(&b).ptr, model, len);
            }
            if (rng_below(&rng, 300) == 0) {
                buf_clear(&b);
                len = 0;
            }
        }
        assert_memory_equal(b.ptr, model, len);
        buf_deinit(&b);
    }
    assert_int_equal(account.used, 0);
    mem_account_enter(before);
}

static void printf_around_the_capacity(void **state) {
    for (int width = 1; width < 200; width++) {
        struct buf b = {0};
        char expected[256];
        snprintf(expected, sizeof(expected), "%*d|%*d", width, 7, 3, 5);
        buf_printf(&b, "%*d", width, 7);
        buf_printf(&b, "|%*d", 3, 5);
        assert_string_equal(buf_cstr(&b), expected);
        buf_deinit(&b);
    }
}

static void quoting(void **state) {
    struct buf b = {0};
    buf_append_quoted(&b, "a\"b\\c\n\r\t\a\b\0\x01\x7f\xff z", 16);
    assert_string_equal(buf_cstr(&b), "\"a\\\"b\\\\c\\n\\r\\t\\a\\b\\x00\\x01\\x7f\\xff z\"");
    buf_clear(&b);
    buf_append_quoted(&b, "", 0);
    assert_string_equal(buf_cstr(&b), "\"\"");
    buf_deinit(&b);
}

static void what_was_large_is_not_kept(void **state) {
    struct buf b = {0};
    buf_append_str(&b, "short");
    const char *at = b.ptr;
    buf_recycle(&b);
    assert_int_equal(b.len, 0);
    assert_ptr_equal(b.ptr, at);
    buf_reserve(&b, 1 << 20);
    buf_recycle(&b);
    assert_int_equal(b.cap, 0);
    assert_null(b.ptr);
}

#define ASSERT_AS_LIBC(...)                                                                                  \
    do {                                                                                                     \
        char expected[512];                                                                                  \
        struct buf got = {0};                                                                                \
        buf_append_str(&got, "kept");                                                                        \
        buf_printf(&got, __VA_ARGS__);                                                                       \
        assert_int_equal(got.len, snprintf(expected, sizeof(expected), "kept" __VA_ARGS__));                 \
        assert_string_equal(got.ptr, expected);                                                              \
        buf_deinit(&got);                                                                                    \
    } while (0)

static void printf_writes_what_libc_does(void **state) {
    ASSERT_AS_LIBC("%s=%d %u,%ld %lu", "name", INT32_MIN, UINT32_MAX, INT64_MIN, UINT64_MAX);
    ASSERT_AS_LIBC("%lld%llu%zu%zd%s", -1ll, 0ull, SIZE_MAX, (ssize_t)-5, "");
    ASSERT_AS_LIBC("%.2f %.6f %.3f %.1f", 0.125, -1.5, -0.0001, 9.96);
    ASSERT_AS_LIBC("%s %d %.2f %d", "falls back", 1, 1e30, 2);
    ASSERT_AS_LIBC("%d %.0f %.12f", 1, 2.5, 0.1);
    ASSERT_AS_LIBC("%d %lx %5d %.*s %c 100%%", 1, 255ul, 2, 2, "abc", 'z');
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_empty_one_is_valid),
        cmocka_unit_test(printf_around_the_capacity),
        cmocka_unit_test(printf_writes_what_libc_does),
        cmocka_unit_test(quoting),
        cmocka_unit_test(random_appends),
        cmocka_unit_test(what_was_large_is_not_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
