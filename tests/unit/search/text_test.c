/* Words, tags, stems and highlighting. */
#include "common/base/split.h"
#include "server/search/text/highlight.h"
#include "server/search/text/language.h"
#include "server/search/text/phonetic.h"
#include "server/search/text/tokenizer.h"
#include "tests/unit/support/test.h"

static void check_words(const char *text, const char *wanted) {
    struct buf found = {0}, scratch = {0};
    struct slice rest = slice_of(text);
    for (struct search_word word; search_next_word(&rest, &scratch, &word);)
        buf_printf(&found, "[%.*s]", (int)word.folded.len, word.folded.ptr);
    assert_string_equal(buf_cstr(&found), wanted);
    buf_deinit(&found);
    buf_deinit(&scratch);
}

static void words_are_split_and_folded(void **state) {
    check_words(" ,.<>{}[]\"':;!@#$%^&*()-+=~/?|`\t", "");
    check_words("Hello, WORLD-wide snake_case 3.14", "[hello][world][wide][snake_case][3][14]");
    check_words("a\\-b c\\ d e\\\\ f \\", "[a-b][c d][e\\][f]");
    check_words("ÄRGER Привет Straße X\xffY", "[ärger][привет][strasse][x\xffy]");
    check_words("one\ntwo \n three", "[one][two][three]");
    check_words("“a”\u00a0b’c\u3000«d»\\\ne\u2028€ \xe2\x80", "[a][b][c][d][e][€][\xe2\x80]");
    check_words("x\u00ady \u200e \u2068z\u2069", "[xy][z]");
    check_words("a👍👍b ❤\ufe0fc F♯ d™\ufe0fe", "[a][👍👍][b][❤][c][f♯][d][e]");
    check_words("ΟΔΟΣ οδος ẞ ﬁn İz", "[οδοσ][οδοσ][ss][fin][iz]");
}

static void tags_are_trimmed(void **state) {
    struct buf found = {0};
    for (struct slice rest = SLICE(" a b ;; C,d\t;"), tag; search_next_tag(&rest, ';', &tag);)
        buf_printf(&found, "[%.*s]", (int)tag.len, tag.ptr);
    assert_string_equal(buf_cstr(&found), "[a b][][C,d][]");
    buf_deinit(&found);
}

static void words_have_their_sounds(void **state) {
    struct slice rest =
        SLICE("knight NT laugh LF michael MKL school SKL accident AKST edge AJ thomas TMS smith SM0 "
              "xavier SF dumb TM island ALNT wasserman ASRM jose HS nation NXN 2024 ");
    for (char code[SEARCH_SOUND_BYTES]; rest.len;) {
        struct slice word = slice_take_until(&rest, ' '), sound = slice_take_until(&rest, ' ');
        assert_true(slice_eq(search_sound(word, code), sound));
    }
}

static void every_language_has_its_stemmer(void **state) {
    struct search_stemmers stemmers = {0};
    for (int i = 0; i < SEARCH_LANGUAGE_COUNT; i++) {
        assert_int_equal(search_language_find(slice_of(search_language_name(i))), i);
        assert_true(slice_eq(search_stem(&stemmers, i, SLICE("1234")), SLICE("1234")));
    }
    assert_true(slice_eq(search_stem(&stemmers, SEARCH_LANGUAGE_ENGLISH, SLICE("running")), SLICE("run")));
    assert_true(slice_eq(search_stem(&stemmers, search_language_find(SLICE("German")), SLICE("häuser")),
                         SLICE("haus")));
    assert_int_equal(search_language_find(SLICE("latin")), -1);
    search_stemmers_deinit(&stemmers);
}

static int classify(void *arg, struct slice word) {
    return slice_is(word, "red") ? 0 : slice_is(word, "fox") ? 1 : SEARCH_WORD_OTHER;
}

static void check_highlight(uint32_t fragments, uint32_t words, const char *text, const char *wanted) {
    struct search_highlighter h = {classify,      NULL,      SLICE("<"), SLICE(">"),
                                   fragments > 0, fragments, words,      .separator = SLICE("|")};
    struct buf out = {0};
    assert_true(search_highlight(&h, slice_of(text), &out));
    assert_string_equal(buf_cstr(&out), wanted);
    buf_deinit(&out);
}

static void matches_are_tagged_and_summarized(void **state) {
    const char *text = "aa bb red cc dd ee ff gg hh ii jj kk Red   fox ll mm nn";
    check_highlight(0, 0, "A RED,  redder fox", "A <RED>,  redder <fox>");
    check_highlight(1, 0, text, "<Red> <fox>|");
    check_highlight(3, 2, text, "bb <red> cc dd|kk <Red> <fox> ll mm|");
    check_highlight(1, 1, "nothing to be found here", "nothing to");
    check_highlight(1, 1, "“red” one", "<red>”|");
    check_highlight(1, 1, "nothing her”e", "nothing her”");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(words_are_split_and_folded),        cmocka_unit_test(tags_are_trimmed),
        cmocka_unit_test(words_have_their_sounds),           cmocka_unit_test(every_language_has_its_stemmer),
        cmocka_unit_test(matches_are_tagged_and_summarized),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
