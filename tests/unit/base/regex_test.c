/* The two syntaxes, the work of ordinary expressions, and the automaton against PCRE2. */
#include "common/base/regex.h"
#include "common/base/regex_backtrack.h"
#include "tests/unit/support/test.h"

#define COUNT(array) (sizeof(array) / sizeof(*(array)))

static enum regex_result search(const char *pattern, unsigned flags, struct slice subject, int64_t steps) {
    struct regex *regex = regex_create(slice_of(pattern), flags, 0, NULL);
    enum regex_result result = regex ? regex_search(regex, subject, &steps) : REGEX_INVALID;
    regex_destroy(&regex);
    return result;
}

/* A row has a pattern, a text that matches and one that does not. An invalid pattern stands alone. */
static void check(const char *const row[3], unsigned flags) {
    if (search(row[0], flags, slice_of(row[1] ? row[1] : ""), INT32_MAX) !=
            (row[1] ? REGEX_MATCH : REGEX_INVALID) ||
        (row[2] && search(row[0], flags, slice_of(row[2]), INT32_MAX) != REGEX_NO_MATCH))
        fail_msg("%s", row[0]);
}

static void syntax_of_rust(void **state) {
    static const char *const rows[][3] = {{"^[\\u4e00-\\u{9fff}]+$", "王芳", "王a"},
                                          {"\\p{Uppercase Letter}\\PL", "É1", "é1"},
                                          {"\\p{Greek}\\p{sc!=Greek}", "αa", "αα"},
                                          {"\\<Dam\\b{end}", "van Dam", "Damé"},
                                          {"[[:alpha:]]", "e", "é"},
                                          {"(?-u:\\w)\\w", "eé", "ée"},
                                          {"[a-z&&[^aeiou]--x]", "b", "ax&"},
                                          {"(?i)[а-я]σ", "Жς", "Zς"},
                                          {"(?mR)^a$", "b\r\na\r\n", "ab"},
                                          {"(?x) (?P<n>a) {2} # twice", "aa", "a a"},
                                          {"(a)\\1(?!b)", "aac", "aab"},
                                          {"(?=a++a|\\Qbc\\E)", "bc", "aacb"},
                                          {"(?<=a*)b"},
                                          {"\\p{Lettre}"},
                                          {"a)"},
                                          {"*a"},
                                          {"[b-a]"},
                                          {"\\u12"},
                                          {"(?i)[а-я]("},
                                          {"((a{99}){99}){9999}"}};
    for (size_t i = 0; i < COUNT(rows); i++)
        check(rows[i], 0);
}

static void many_properties_never_change_the_meaning(void **state) {
    static const char *const endings[][3] = {{"\\p{Greek}", "α", "a"}, {"[\\pL&&\\p{Greek}]"}, {"\\<a"}};
    for (size_t i = 0; i < COUNT(endings); i++) {
        struct buf pattern = {0};
        for (int count = 0; count < 100; count++)
            buf_append_str(&pattern, "\\p{Greek}|");
        buf_append_str(&pattern, endings[i][0]);
        check((const char *[]){buf_cstr(&pattern), endings[i][1], endings[i][2]}, 0);
        buf_deinit(&pattern);
    }
}

static void syntax_of_tre(void **state) {
    static const char *const rows[][3] = {{"^a{,2}$", "aa", "aaa"},
                                          {"*a)", "a)", "a"},
                                          {"[]\\d]", "\\", "1"},
                                          {"^..$", "é", "e"},
                                          {"a.(?n).", "a\nb", "ab\n"},
                                          {"\\Q.*\\E\\x41", ".*A", "aA"},
                                          {"\\<a(?=b)", "ab", "bab"},
                                          {"(abc){~1}"},
                                          {"(a)\\1"},
                                          {"[[.a.]]"}};
    for (size_t i = 0; i < COUNT(rows); i++)
        check(rows[i], REGEX_POSIX);
}

static void ordinary_expressions_take_less_than_a_step_per_byte(void **state) {
    static const char *const patterns[] = {"(?i).*error.*timeout.*", "^(\\w|\\s)*$", "^(\\w+\\s?)*$",
                                           "\\w+@\\w+", "error.{0,40}x"};
    struct buf text = {0};
    while (text.len < 100000)
        buf_append_str(&text, "an error или ошибка ");
    buf_append_char(&text, '!');
    for (size_t i = 0; i < COUNT(patterns); i++)
        assert_int_equal(search(patterns[i], 0, buf_slice(&text), (int64_t)text.len / 4), REGEX_NO_MATCH);
    static const char *const lookarounds[] = {"(?=.*error)(?=.*timeout)", "^((?!!).)*$",
                                              "(?<!\\p{Lu})e.*r(?=\\d)"};
    for (size_t i = 0; i < COUNT(lookarounds); i++)
        assert_int_equal(search(lookarounds[i], 0, buf_slice(&text), (int64_t)text.len), REGEX_NO_MATCH);
    assert_int_equal(search("x", 0, buf_slice(&text), 100), REGEX_LIMIT_REACHED);
    buf_deinit(&text);
}

static void append_pattern(struct buf *out, struct rng *rng, int depth) {
    static const char *const atoms[] = {"a", "b", "é", ".", "\\w", "\\S", "[^a]", "[a-b ]"};
    static const char *const repeats[] = {"", "", "", "*", "+?", "?", "{2}", "{0,2}", "{2,}", "{1,3}"};
    static const char *const others[] = {"|",   "|",    "^",    "$",         "\\b",
                                         "\\B", "(?i)", "(?s)", "(?<=a|é.)", "(?<!\\b\\w)"};
    static const char *const groups[] = {"(", "(", "(?=", "(?!"};
    for (uint64_t count = 1 + rng_below(rng, 4); count; count--) {
        if (depth && rng_below(rng, 4) == 0) {
            buf_append_str(out, groups[rng_below(rng, COUNT(groups))]);
            append_pattern(out, rng, depth - 1);
            buf_append_char(out, ')');
        } else {
            buf_append_str(out, atoms[rng_below(rng, COUNT(atoms))]);
        }
        buf_append_str(out, repeats[rng_below(rng, COUNT(repeats))]);
        if (rng_below(rng, 4) == 0) buf_append_str(out, others[rng_below(rng, COUNT(others))]);
    }
}

/* Every second automaton has a tiny cache. */
static void both_engines_agree(void **state) {
    static const char *const characters[] = {"a", "b", "A", "é", "É", " ", "\n"};
    struct rng rng;
    struct buf pattern = {0}, text = {0};
    rng_seed(&rng, 1);
    for (unsigned round = 0; round < 1000; round++) {
        buf_clear(&pattern);
        append_pattern(&pattern, &rng, 2);
        struct regex *ours = regex_create(buf_slice(&pattern), 0, round % 2 * 500, NULL);
        struct regex_backtracker *theirs = regex_backtracker_create(buf_slice(&pattern), 0, NULL);
        for (int i = 0; i < 40; i++) {
            buf_clear(&text);
            for (int len = i % 8; len; len--)
                buf_append_str(&text, characters[rng_below(&rng, COUNT(characters))]);
            enum regex_result expected =
                regex_backtracker_search(theirs, buf_slice(&text), &(int64_t){10000});
            if (expected != REGEX_LIMIT_REACHED &&
                regex_search(ours, buf_slice(&text), &(int64_t){INT32_MAX}) != expected)
                fail_msg("%s on '%s'", buf_cstr(&pattern), buf_cstr(&text));
        }
        regex_destroy(&ours);
        regex_backtracker_destroy(&theirs);
    }
    buf_deinit(&pattern);
    buf_deinit(&text);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(syntax_of_rust),
        cmocka_unit_test(many_properties_never_change_the_meaning),
        cmocka_unit_test(syntax_of_tre),
        cmocka_unit_test(ordinary_expressions_take_less_than_a_step_per_byte),
        cmocka_unit_test(both_engines_agree),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
