/* Deltas of the record: they restore the sender's text exactly, or are rejected. */
#include "common/base/rng.h"
#include "common/record/delta.h"
#include "tests/unit/support/test.h"

#define LINES    200
#define VERSIONS 20

static struct buf texts[VERSIONS + 1], delta, out; /* texts[n] has version n */

/* Each version changes, drops or restores a few lines. */
static int make_versions(void **state) {
    uint64_t values[LINES] = {0};
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned v = 1; v <= VERSIONS; v++) {
        for (uint64_t n = rng_below(&rng, 4); n; n--)
            values[rng_below(&rng, LINES)] = rng_below(&rng, 4);
        buf_printf(&texts[v], "version %u\n", v);
        for (unsigned i = 0; i < LINES; i++)
            if (values[i] != 3) buf_printf(&texts[v], "line %u %llu\n", i, (unsigned long long)values[i]);
        if (v % 5 == 0) buf_append_str(&texts[v], "no line break");
        if (v > 1) record_delta_append(&delta, buf_slice(&texts[v - 1]), buf_slice(&texts[v]));
    }
    return 0;
}

static int free_versions(void **state) {
    for (unsigned v = 1; v <= VERSIONS; v++)
        buf_deinit(&texts[v]);
    buf_deinit(&delta);
    buf_deinit(&out);
    return 0;
}

static bool is_latest(const struct buf *text) {
    return slice_eq(buf_slice(text), buf_slice(&texts[VERSIONS]));
}

static void a_delta_fits_every_version_from_its_first_on(void **state) {
    assert_true(delta.len < VERSIONS * 200);
    assert_int_equal(record_delta_version(buf_slice(&texts[1])), 0);
    assert_int_equal(record_delta_from(buf_slice(&delta), VERSIONS).len, 0);
    for (unsigned first = 1; first < VERSIONS; first++) {
        struct slice steps = record_delta_from(buf_slice(&delta), first);
        assert_int_equal(record_delta_version(steps), VERSIONS);
        assert_int_equal(record_delta_rest(steps).len, record_delta_from(steps, first + 1).len);
        for (unsigned v = 1; v <= VERSIONS; v++) {
            assert_int_equal(record_delta_apply(buf_slice(&texts[v]), steps, &out), v >= first);
            assert_true(v < first || is_latest(&out));
        }
    }
}

static void another_text_of_the_same_version_is_rejected(void **state) {
    struct buf other = {0};
    for (unsigned v = VERSIONS - 1; v <= VERSIONS; v++) {
        buf_clear(&other);
        buf_append_slice(&other, buf_slice(&texts[v]));
        other.ptr[strlen("version 19\n")] = 'L';
        assert_false(record_delta_apply(buf_slice(&other), buf_slice(&delta), &out));
    }
    assert_false(record_delta_apply((struct slice){0}, buf_slice(&delta), &out));
    buf_deinit(&other);
}

static void damage_never_yields_another_text(void **state) {
    for (size_t at = 0; at < delta.len; at++) {
        char was = delta.ptr[at];
        delta.ptr[at] = was == '9' ? '0' : '9';
        if (record_delta_apply(buf_slice(&texts[1]), buf_slice(&delta), &out)) assert_true(is_latest(&out));
        delta.ptr[at] = was;
        struct slice cut = {delta.ptr, at};
        if (record_delta_apply(buf_slice(&texts[1]), cut, &out))
            assert_true(slice_eq(buf_slice(&out), buf_slice(&texts[record_delta_version(cut)])));
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_delta_fits_every_version_from_its_first_on),
        cmocka_unit_test(another_text_of_the_same_version_is_rejected),
        cmocka_unit_test(damage_never_yields_another_text),
    };
    return cmocka_run_group_tests(tests, make_versions, free_versions);
}
