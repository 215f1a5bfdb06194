/* Arrays against a plain C array, at several densities, while they are walked and compacted. */
#include "common/base/mem.h"
#include "server/types/array/array.h"
#include "server/value/value_cursor.h"
#include "server/value/value_digest.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

#define SLOTS    6000
#define TEXT_MAX 320

static struct {
    struct rng rng;
    struct entry *e;
    uint64_t base, stride;  /* give the index of a slot */
    unsigned values[SLOTS]; /* the model; 0 is a gap */
} w;

static uint64_t index_of(uint64_t slot) {
    return w.base + slot * w.stride;
}

static struct slice text_of(unsigned value, char out[TEXT_MAX]) {
    static const char *const endings[] = {"", ".5", "x"};
    int width = value % 4 ? 0 : (int)(value % 300);
    return (struct slice){out, (size_t)snprintf(out, TEXT_MAX, "%*u%s", width, value, endings[value % 3])};
}

static void change(void) {
    char text[TEXT_MAX];
    uint64_t low = rng_below(&w.rng, SLOTS), span = rng_below(&w.rng, 1u << rng_below(&w.rng, 12));
    uint64_t high = low + span < SLOTS ? low + span : SLOTS - 1, kind = rng_below(&w.rng, 3);
    if (kind == 0) array_delete(array_of(w.e), index_of(low), index_of(high));
    for (uint64_t i = low; i <= high; i++) {
        uint64_t slot = kind == 1 ? i : low + high - i;
        w.values[slot] = kind ? 1 + (unsigned)rng_below(&w.rng, 100000) : 0;
        if (kind) array_set(array_of(w.e), index_of(slot), word_create(text_of(w.values[slot], text)));
    }
}

static void verify(bool reverse) {
    const struct array *a = array_of(w.e);
    struct array_scan s = array_scan(a, reverse ? ARRAY_INDEX_MAX : 0, reverse ? 0 : ARRAY_INDEX_MAX);
    char text[TEXT_MAX], scratch[WORD_CHARS_MAX];
    uint64_t count = 0, length = 0;
    for (uint64_t i = 0; i < SLOTS; i++) {
        uint64_t slot = reverse ? SLOTS - 1 - i : i, word = array_get(a, index_of(slot));
        assert_int_equal(word == WORD_NONE, w.values[slot] == 0);
        if (word == WORD_NONE) continue;
        assert_true(slice_eq(word_text(word, scratch), text_of(w.values[slot], text)));
        assert_true(array_scan_next(&s) && array_scan_index(&s) == index_of(slot) && s.word == word);
        count++;
        if (index_of(slot) >= length) length = index_of(slot) + 1;
    }
    assert_false(array_scan_next(&s));
    assert_int_equal(a->count, count);
    assert_int_equal(a->length, length);
}

static void add_piece(void *digest, const void *piece) {
    type_of(w.e)->digest.piece(digest, piece);
}

static void walk_under_changes(void) {
    struct value_digest before = {0}, walked = {0};
    struct value_cursor cursor = {0};
    while (!value_walk_can(w.e))
        change();
    value_digest_add(&before, w.e);
    struct value_walk *walk = value_walk_begin(w.e, add_piece, &walked);
    do {
        change();
        array_of(w.e)->next_insert++;
        if (value_compact(w.e, &cursor, &(size_t){200})) cursor = (struct value_cursor){0};
    } while (value_walk_step(walk, &(size_t){100}));
    assert_null(value_walk_end(&walk));
    assert_int_equal(walked.chain, before.chain);
}

static void check_layout(uint64_t base, uint64_t stride) {
    struct mem_account account = {0}, *outer = mem_account_enter(&account);
    memset(w.values, 0, sizeof(w.values));
    w.base = base;
    w.stride = stride;
    w.e = array_create(SLICE("key"), ENTRY_NO_DEADLINE);
    for (int round = 0; round < 10; round++) {
        walk_under_changes();
        verify(round % 2);
        assert_int_equal(value_memory(w.e, 0), account.used);
    }
    size_t steps = 1, allocations = array_of(w.e)->allocations;
    while (!value_free_step(w.e, &(size_t){5}))
        steps++;
    assert_true(steps >= allocations / 6);
    assert_int_equal(account.used, 0);
    mem_account_enter(outer);
}

static void test_against_model(void **state) {
    static const uint64_t strides[] = {1, 7, 100, 5000};
    w.rng = test_rng();
    for (size_t i = 0; i < sizeof(strides) / sizeof(strides[0]); i++) {
        check_layout(0, strides[i]);
        check_layout(ARRAY_INDEX_MAX - (SLOTS - 1) * strides[i], strides[i]);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_against_model)};
    return cmocka_run_group_tests_name("types/array", tests, NULL, NULL);
}
