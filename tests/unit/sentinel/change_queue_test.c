/* The queue of record changes reports the right result when the register needs several attempts. A single
 * sentinel is enough: stalling its disk makes an attempt time out. */
#include "sentinel/control/controller.h"
#include "sentinel/record/changes.h"
#include "tests/unit/support/test.h"

struct fixture {
    struct controller *controller;
    int64_t now_us;
    bool storing, done, succeeded;
    unsigned calls;
};

static void on_store(void *owner, struct slice state) {
    ((struct fixture *)owner)->storing = true;
}

static void on_record(void *owner, const struct record *before, const struct record *now) {}

static const struct controller_ops ops = {.store = on_store, .record = on_record};

/* Fails on its first call, like a comparison against a record that then changes. */
static bool succeed_on_retry(void *arg, struct record *r, struct buf *why) {
    struct fixture *f = arg;
    if (f->calls++ == 0) return false;
    return record_add_group(r, "g", "1111111111111111111111111111111111111111", "10.0.0.2", 6379, why);
}

static void on_done(void *arg, const char *why_not) {
    struct fixture *f = arg;
    f->done = true;
    f->succeeded = why_not == NULL;
}

static void finish_store(struct fixture *f) {
    controller_tick(f->controller, f->now_us); /* starts the next write */
    assert_true(f->storing);
    f->storing = false;
    controller_stored(f->controller, true, f->now_us);
}

static void a_change_that_applies_on_a_retry_is_reported_as_done(void **state) {
    struct fixture f = {.now_us = 1000000};
    struct buf text = {0}, error = {0};
    f.controller = controller_create(&ops, &f, (struct slice){0}, "10.0.0.1", 26379, 7, f.now_us, &error);
    controller_bootstrap_record(f.controller, &text);
    assert_true(controller_bootstrap(f.controller, buf_slice(&text), f.now_us, &error));
    controller_change(f.controller, succeed_on_retry, on_done, &f, 60000000, f.now_us);
    while (f.calls == 0)
        finish_store(&f);

    /* The write-back now waits for the disk. The first tick times it out, and the second ends the backoff. */
    controller_tick(f.controller, f.now_us += 200000);
    controller_tick(f.controller, f.now_us += 10000);
    while (!f.done)
        finish_store(&f);

    assert_int_equal(f.calls, 2);
    assert_non_null(record_group(controller_record(f.controller), SLICE("g")));
    assert_true(f.succeeded);
    controller_destroy(&f.controller);
    buf_deinit(&text);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_that_applies_on_a_retry_is_reported_as_done),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
