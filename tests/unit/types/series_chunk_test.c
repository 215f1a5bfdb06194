/* An edited chunk of a time series is, bit for bit, the chunk that its samples would give from the start. */
#include "common/base/rng.h"
#include "server/types/timeseries/chunk.h"
#include "tests/unit/support/test.h"

#define TIMES 300

/* `values` has one for each time, and 0 for no sample. */
static struct ts_chunk *encode(const double *values) {
    struct ts_chunk *c = NULL;
    for (int64_t time = 0; time < TIMES; time++) {
        if (values[time] == 0) continue;
        if (c)
            ts_chunk_append(&c, (struct ts_sample){time, values[time]}, SIZE_MAX);
        else
            c = ts_chunk_create((struct ts_sample){time, values[time]});
    }
    return c;
}

static void assert_same(const struct ts_chunk *a, const struct ts_chunk *b) {
    assert_int_equal(a->count, b->count);
    assert_int_equal(a->end.bit, b->end.bit);
    assert_true(a->first.time == b->first.time && a->first.value == b->first.value);
    assert_true(slice_eq(ts_chunk_data(a), ts_chunk_data(b)));
}

static double draw_value(struct rng *rng) {
    return (double)(1 + rng_below(rng, 4)) / (rng_below(rng, 9) ? 2 : 7);
}

static void check_one_edit(struct rng *rng) {
    double values[TIMES] = {0};
    for (uint64_t left = 1 + rng_below(rng, rng_below(rng, 2) ? 4 : 900); left; left--)
        values[rng_below(rng, TIMES)] = draw_value(rng);
    struct ts_chunk *old = encode(values);
    struct ts_sample added = {(int64_t)rng_below(rng, (uint64_t)old->end.time + 1), draw_value(rng)};
    bool adds = rng_below(rng, 2);
    int64_t until = added.time + (adds ? 0 : (int64_t)rng_below(rng, 50));
    for (int64_t time = added.time; time <= until && time < TIMES; time++)
        values[time] = adds ? added.value : 0;

    struct ts_chunk *expected = encode(values);
    if (expected) {
        struct ts_cut cut = ts_chunk_cut(old, added.time);
        struct ts_chunk *edited = ts_chunk_edit(old, &cut, until, adds ? &added : NULL);
        assert_same(edited, expected);
        ts_chunk_set_last(&edited, 1.5);
        ts_chunk_set_last(&expected, 1.5);
        assert_same(edited, expected);
        ts_chunk_free(edited);
        ts_chunk_free(expected);
    }
    ts_chunk_free(old);
}

static void test_random_edits(void **state) {
    struct rng rng;
    rng_seed(&rng, 1);
    for (int i = 0; i < 5000; i++)
        check_one_edit(&rng);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_random_edits)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
