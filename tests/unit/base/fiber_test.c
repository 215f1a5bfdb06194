/* A second stack: what runs on it leaves and goes on, from any depth. */
#include "common/base/fiber.h"
#include "tests/unit/support/test.h"
#include <string.h>

struct walk {
    struct fiber *fiber;
    int depth, sum;
};

static int go_down(struct walk *w, int depth) {
    char room[200];
    memset(room, depth, sizeof(room));
    fiber_yield(w->fiber);
    w->sum += depth;
    int below = depth < w->depth ? go_down(w, depth + 1) : 0;
    assert_int_equal(room[100], (char)depth);
    return below + 1;
}

static void walk(void *arg) {
    struct walk *w = arg;
    assert_true(fiber_inside(w->fiber));
    assert_int_equal(go_down(w, 1), w->depth);
}

static void leaves_and_goes_on(void **state) {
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

static void returns_at_once(void **state) {
    struct fiber *f = fiber_create();
    int count = 0;
    for (int i = 0; i < 1000; i++)
        assert_true(fiber_run(f, add, &count));
    assert_int_equal(count, 1000);
    fiber_destroy(&f);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(leaves_and_goes_on),
                                       cmocka_unit_test(returns_at_once)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
