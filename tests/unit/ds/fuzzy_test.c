/* Fuzzy matching against the whole table of distances. A skip must never pass a match. */
#include "common/base/unicode.h"
#include "server/ds/fuzzy.h"
#include "tests/unit/support/test.h"
#include <stdlib.h>
#include <sys/param.h>

#define TEXTS     300
#define CHARS_MAX 7

static struct buf random_text(struct rng *rng) {
    static const char *const characters[] = {"a", "b", "c", "ä", "ö", "€", "\xc3", "\xff"};
    struct buf text = {0};
    for (uint64_t left = rng_below(rng, CHARS_MAX + 1); left; left--)
        buf_append_str(&text, characters[rng_below(rng, 1 + rng_below(rng, 8))]);
    return text;
}

static unsigned distance_of(const struct fuzzy *f, struct slice text) {
    unsigned row[CHARS_MAX + 1], least = (unsigned)f->length;
    for (unsigned i = 0; i <= CHARS_MAX; i++)
        row[i] = i;
    while (text.len) {
        uint32_t character = unicode_next(&text);
        unsigned diagonal = row[0]++;
        for (size_t i = 1; i <= f->length; i++) {
            unsigned replaced = diagonal + (f->pattern[i - 1] != character);
            diagonal = row[i];
            row[i] = MIN(replaced, MIN(row[i], row[i - 1]) + 1);
        }
        least = MIN(least, row[f->length]);
    }
    return f->is_prefix ? least : row[f->length];
}

static int by_bytes(const void *a, const void *b) {
    return slice_cmp(buf_slice(a), buf_slice(b));
}

static void finds_exactly_the_near_texts(void **state) {
    struct rng rng = test_rng();
    struct buf texts[TEXTS];
    size_t skipped = 0;
    for (int i = 0; i < TEXTS; i++)
        texts[i] = random_text(&rng);
    qsort(texts, TEXTS, sizeof(texts[0]), by_bytes);
    for (int round = 0; round < test_rounds(300); round++) {
        struct fuzzy f;
        fuzzy_init(&f, buf_slice(&texts[rng_below(&rng, TEXTS)]), (unsigned)round % 5, round % 2);
        enum fuzzy_result result = FUZZY_MISS;
        for (int i = 0; i < TEXTS; i++) {
            struct slice text = buf_slice(&texts[i]);
            if (result == FUZZY_END || (result == FUZZY_SKIP && slice_cmp(text, buf_slice(&f.skip_to)) < 0))
                skipped++;
            else
                result = fuzzy_test(&f, text);
            unsigned distance = distance_of(&f, text);
            assert_int_equal(result == FUZZY_MATCH, distance <= f.distance_max);
            if (result == FUZZY_MATCH) assert_int_equal(f.distance, distance);
            if (result == FUZZY_SKIP) assert_true(slice_cmp(text, buf_slice(&f.skip_to)) < 0);
        }
        fuzzy_deinit(&f);
    }
    assert_true(skipped > TEXTS);
    for (int i = 0; i < TEXTS; i++)
        buf_deinit(&texts[i]);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(finds_exactly_the_near_texts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
