/* Fibers: a function can yield and be resumed at any call depth. */
#include "common/base/fiber.h"
#include "tests/unit/support/test.h"
#include <string.h>

struct walk {
    struct fiber *fiber;
    int depth, sum;
};

static int recurse(struct walk *w, int depth) {
    char frame[200];
    memset(frame, depth, sizeof(frame));
    fiber_yield(w->fiber);
    w->sum += depth;
    int below = depth < w->depth ? recurse(w, depth + 1) : 0;
    assert_int_equal(frame[100], (char)depth);
    return below + 1;
}

static void walk(void *arg) {
    struct walk *w = arg;
    assert_true(fiber_inside(w->fiber));
    assert_int_equal(recurse(w, 1), w->depth);
}

static void yields_and_resumes(void **state) {
    struct walk w = {.fiber = fiber_create()};
    for (w.depth = 1; w.depth <= 50; w.depth += 7) {
        w.sum = 0;
        assert_false(fiber_run(w.fiber, walk, &w));
        for (int i = 1; i <= w.depth; i++) {
            assert_false(fiber_inside(w.fiber));
            assert_int_equal(w.sum, i * (i - 1) / 2);
            assert_int_equal(fiber_resume(w.fiber), i == w.depth);
        }
    }
    fiber_destroy(&w.fiber);
    assert_null(w.fiber);
}

static void add(void *arg) {
    ++*(int *)arg;
}

static void returns_without_yielding(void **state) {
    struct fiber *f = fiber_create();
    int count = 0;
    for (int i = 0; i < 1000; i++)
        assert_true(fiber_run(f, add, &count));
    assert_int_equal(count, 1000);
    fiber_destroy(&f);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(yields_and_resumes),
                                       cmocka_unit_test(returns_without_yielding)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
