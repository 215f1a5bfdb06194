/* The shared value: copies converge in any order of merges, and invalid text changes nothing. */
#include "common/base/rng.h"
#include "common/shared/shared_value.h"
#include "tests/unit/support/test.h"

#define COPIES 4

static void merge_into(struct shared_value *to, const struct shared_value *from) {
    struct buf text = {0};
    shared_value_print(from, 0, &text);
    assert_int_equal(shared_value_merge(to, buf_slice(&text)), 0);
    buf_deinit(&text);
}

static void assert_text(const struct shared_value *v, uint64_t since, const char *expected) {
    struct buf text = {0};
    shared_value_print(v, since, &text);
    assert_string_equal(buf_cstr(&text), expected);
    buf_deinit(&text);
}

static void a_change_is_newer_even_if_the_clock_goes_back(void **state) {
    struct shared_value v = {0};
    shared_value_change(&v, SHARED_USER, SLICE("shop"), SLICE("user shop on"), 500, 9);
    shared_value_change(&v, SHARED_OPTION, SLICE("save"), SLICE("60 1"), 600, 2);
    shared_value_change(&v, SHARED_USER, SLICE("shop"), SLICE(""), 100, 1);
    assert_text(&v, 0, "600 2 option save \"60 1\"\n601 1 user shop \"\"\n");
    assert_text(&v, 600, "601 1 user shop \"\"\n");
    assert_int_equal(v.digest, 3);
    assert_int_equal(shared_value_merge(&v, SLICE("500 9 user shop \"user shop on\"\n")), 0);
    assert_text(&v, 600, "601 1 user shop \"\"\n");
    shared_value_deinit(&v);
}

static void invalid_text_changes_nothing(void **state) {
    static const char *const lines[] = {"2 1 user a",
                                        "2 1 user a b c\n",
                                        "0 1 user a b\n",
                                        "2 x user a b\n",
                                        "2 1 other a b\n",
                                        "2 1 user a \"b\n",
                                        "2 1 user a\n",
                                        "\n",
                                        "18446744073709551615 1 user a b\n"};
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        struct shared_value v = {0};
        struct buf text = {0};
        buf_printf(&text, "1 1 option timeout 5\n%s", lines[i]);
        assert_int_equal(shared_value_merge(&v, buf_slice(&text)), 2);
        assert_int_equal(v.count, 0);
        buf_deinit(&text);
    }
}

static void copies_converge(void **state) {
    struct shared_value copies[COPIES] = {0};
    struct buf expected = {0};
    struct rng rng;
    rng_seed(&rng, 1);
    for (int step = 0; step < 2000; step++) {
        struct shared_value *v = &copies[rng_below(&rng, COPIES)];
        char name = (char)('a' + rng_below(&rng, 20)), bytes[8];
        rng_fill(&rng, bytes, sizeof(bytes));
        if (rng_below(&rng, 10) == 0)
            merge_into(v, &copies[rng_below(&rng, COPIES)]);
        else
            shared_value_change(v, rng_below(&rng, 2) ? SHARED_USER : SHARED_OPTION, (struct slice){&name, 1},
                                (struct slice){bytes, rng_below(&rng, sizeof(bytes))}, 0, rng_next(&rng));
    }
    for (int i = 0; i < 2 * COPIES; i++)
        merge_into(&copies[(i + 1) % COPIES], &copies[i % COPIES]);
    shared_value_print(&copies[0], 0, &expected);
    uint64_t digest = copies[0].digest;
    for (int i = 0; i < COPIES; i++) {
        assert_text(&copies[i], 0, buf_cstr(&expected));
        assert_int_equal(copies[i].digest, digest);
        shared_value_deinit(&copies[i]);
    }
    buf_deinit(&expected);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_is_newer_even_if_the_clock_goes_back),
        cmocka_unit_test(invalid_text_changes_nothing),
        cmocka_unit_test(copies_converge),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
