/* Posting lists and ordered pairs, against arrays. */
#include "common/base/mem.h"
#include "server/search/index/pairs.h"
#include "server/search/index/postings.h"
#include "tests/unit/support/test.h"

#define SLOTS 1000

/* The posting that a seed stands for, in each of the three forms. */
static struct search_posting posting_of(uint32_t seed, struct buf *positions) {
    uint32_t count = seed % 97 == 0 ? seed % 3000 : seed % 7 == 0 ? seed % 130 : seed % 3;
    buf_clear(positions);
    for (uint32_t i = 0; i < count; i++)
        search_positions_append(positions, (seed + i) % 200);
    search_field_mask fields = (search_field_mask)1 << (seed % 5 ? seed % 9 : seed % 128) | (seed % 11 == 0);
    return (struct search_posting){fields, seed % 13 ? 1 + seed % 10 : seed, buf_slice(positions)};
}

struct list {
    struct search_postings postings;
    uint32_t seeds[SLOTS]; /* of document i * spacing; 0: absent */
    uint32_t spacing;
    bool has_details;
    struct buf scratch;
};

static uint32_t first_from(const struct list *l, uint32_t from) {
    for (uint32_t i = (from + l->spacing - 1) / l->spacing; i < SLOTS; i++)
        if (l->seeds[i]) return i * l->spacing;
    return SEARCH_NO_DOCUMENT;
}

static void check_reading(struct list *l, struct rng *rng) {
    struct search_reader r;
    uint32_t from = (uint32_t)rng_below(rng, (uint64_t)SLOTS * l->spacing / 2);
    for (search_reader_open(&r, &l->postings, from);;) {
        assert_int_equal(r.document, first_from(l, from));
        if (r.document == SEARCH_NO_DOCUMENT) return;
        if (l->has_details) {
            struct search_posting found, wanted = posting_of(l->seeds[r.document / l->spacing], &l->scratch);
            search_reader_posting(&r, &found);
            assert_true(found.fields == wanted.fields && found.frequency == wanted.frequency);
            assert_true(slice_eq(found.positions, wanted.positions));
        }
        uint64_t choice = rng_below(rng, 50), bits[2] = {0};
        from = r.document + 1;
        if (choice == 0) {
            search_reader_fill(&r, from, from + 100, bits);
            for (uint32_t i = 0; i < 128; i++)
                assert_int_equal(bits[i / 64] >> i % 64 & 1, i < 100 && first_from(l, from + i) == from + i);
            from += 100;
        } else if (choice < 20) {
            from += (uint32_t)rng_below(rng, (uint64_t)l->spacing * (choice == 1 ? 300 : 8));
            search_reader_seek(&r, from);
        } else {
            search_reader_next(&r);
        }
    }
}

static void set_posting(struct list *l, uint32_t i, uint32_t seed) {
    if (l->seeds[i]) search_postings_remove(&l->postings, i * l->spacing);
    struct search_posting posting = posting_of(seed, &l->scratch);
    if (seed) search_postings_add(&l->postings, i * l->spacing, l->has_details ? &posting : NULL);
    l->seeds[i] = seed;
}

static void postings_agree_with_an_array(void **state) {
    static const uint32_t spacings[] = {1, 600, 1000000}; /* narrow blocks, both kinds, wide ones */
    struct rng rng = test_rng();
    int64_t used = mem_account_current()->used;
    for (int round = 0; round < test_rounds(12); round++) {
        struct list l = {.spacing = spacings[round % 3], .has_details = round % 2};
        for (uint32_t i = 0; round % 12 < 6 && i < SLOTS; i++)
            set_posting(&l, i, i + 1);
        for (int step = 0; step < 4000; step++) {
            uint32_t seed = rng_below(&rng, 3) ? (uint32_t)rng_below(&rng, UINT32_MAX) : 0;
            set_posting(&l, (uint32_t)rng_below(&rng, SLOTS), seed);
            if (step % 100 == 0) check_reading(&l, &rng);
        }
        for (uint32_t i = 0; i < SLOTS; i++) {
            set_posting(&l, (i + 300) % SLOTS, 0);
            if (i % 37 == 0) check_reading(&l, &rng);
        }
        assert_int_equal(l.postings.count, 0);
        buf_deinit(&l.scratch);
        assert_int_equal(mem_account_current()->used, used);
    }
}

static void pairs_agree_with_an_array(void **state) {
    enum { IDS = 30, ALL = 100 * IDS };
    struct rng rng = test_rng();
    struct search_pairs pairs = {0};
    uint32_t copies[ALL] = {0};
    int64_t used = mem_account_current()->used;
    for (int step = 0; step < test_rounds(20000); step++) {
        uint32_t changed = (uint32_t)rng_below(&rng, ALL);
        bool removes = copies[changed] && rng_below(&rng, 3);
        (removes ? search_pairs_remove : search_pairs_insert)(&pairs, changed / IDS, changed % IDS);
        copies[changed] += removes ? -1u : 1u;
        if (step % 2000) continue;
        struct search_pairs_at first = {0}, at = first;
        for (uint32_t i = 0, rank = 0; i < ALL; rank += copies[i++]) {
            assert_int_equal(search_pairs_between(&pairs, first, search_pairs_seek(&pairs, i / IDS, i % IDS)),
                             rank);
            for (uint32_t k = 0; k < copies[i]; k++, search_pairs_advance(&pairs, &at))
                assert_int_equal(search_pairs_get(&pairs, at)->key * IDS + search_pairs_get(&pairs, at)->id,
                                 i);
        }
        assert_null(search_pairs_get(&pairs, at));
    }
    while (search_pairs_drop_leaf(&pairs)) {
    }
    assert_int_equal(mem_account_current()->used, used);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pairs_agree_with_an_array),
        cmocka_unit_test(postings_agree_with_an_array),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
