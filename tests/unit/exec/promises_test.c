/* Compares the promise index with matching every pattern in turn, and tests the option's syntax. */
#include "common/base/buf.h"
#include "common/kernels/glob.h"
#include "server/durability/promises.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#include <string.h>

static const char *const requirements[] = {"synced", "replicas 1", "replicas 3"};
static const unsigned lines[] = {PROMISE_SYNCED, PROMISE_REPLICAS, PROMISE_REPLICAS + 2};

/* "a*", "ab", "?b*", "*", "[ab]c" … */
static void random_pattern(struct rng *rng, char *out) {
    static const char *const ends[] = {"*", "*", "*", "", "?", "*a", "[ab]"};
    char begin[4];
    size_t len = rng_below(rng, 4);
    test_letters(rng, begin, len, 3);
    sprintf(out, "%.*s%s", (int)len, begin, ends[rng_below(rng, sizeof(ends) / sizeof(*ends))]);
    if (out[0] == 0) strcpy(out, "a");
}

static void index_agrees_with_glob_matching(void **state) {
    struct rng rng = test_rng();
    for (int round = 0; round < test_rounds(300); round++) {
        struct promises promises = {0};
        struct promise_index index = {0};
        struct conf_error err = {0};
        int count = (int)rng_below(&rng, 12);
        char patterns[12][16];
        unsigned chosen[12];
        for (int i = 0; i < count; i++) {
            struct slice words[3];
            char what[16];
            int word_count = 0;
            random_pattern(&rng, patterns[i]);
            chosen[i] = (unsigned)rng_below(&rng, 3);
            strcpy(what, requirements[chosen[i]]);
            words[word_count++] = slice_of(patterns[i]);
            for (char *word = strtok(what, " "); word; word = strtok(NULL, " "))
                words[word_count++] = slice_of(word);
            assert_true(promises_type.parse(&promises, words, word_count, true, i == 0, &err));
        }
        promise_index_build(&index, &promises, rng_next(&rng));
        for (int n = 0; n < 100; n++) {
            char key[6];
            size_t len = 1 + rng_below(&rng, sizeof(key) - 1); /* "*" does not match "", as in Redis */
            uint32_t wanted = 0;
            test_letters(&rng, key, len, 3);
            for (int i = 0; i < count; i++)
                if (glob_match(patterns[i], strlen(patterns[i]), key, len, false))
                    wanted |= 1u << lines[chosen[i]];
            assert_int_equal(promises_of(&index, (struct slice){key, len}), wanted);
        }
        promise_index_deinit(&index);
        promises_type.release(&promises);
    }
}

static void option_prints_as_it_was_parsed(void **state) {
    struct promises promises = {0}, other = {0};
    struct conf_error err = {0};
    struct buf out = {0};
    const struct slice words[] = {SLICE("cart:*"), SLICE("synced"), SLICE("order:*"), SLICE("replicas"),
                                  SLICE("2")};
    assert_true(promises_type.parse(&promises, words, 5, false, true, &err));
    promises_type.copy(&other, &promises);
    promises_type.print(&other, &out);
    assert_string_equal(buf_cstr(&out), "cart:* synced order:* replicas 2");
    assert_false(promises_type.parse(&promises, words, 4, false, true, &err));
    buf_deinit(&out);
    promises_type.release(&other);
    promises_type.release(&promises);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(index_agrees_with_glob_matching),
                                       cmocka_unit_test(option_prints_as_it_was_parsed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
