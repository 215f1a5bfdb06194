/* When batches are sent, with backends that only count their bytes. */
#include "proxy/servers/waves.h"
#include "tests/unit/support/test.h"

#define BUSY 3

void backend_flush(struct backend *b) {
    b->out.given = b->out.end;
}

static void queue(struct traffic *traffic, struct backend *b, uint64_t bytes) {
    static const struct command_spec spec;
    static struct request request = {.spec = &spec};
    *b = (struct backend){.state = BACKEND_UP, .is_local = true, .last = &request, .out.end = bytes};
    list_init(&b->dirty);
    list_append(&traffic->dirty, &b->dirty);
}

static void test_waves_of_large_batches_do_not_starve_a_small_one(void **state) {
    static struct traffic traffic;
    static struct backend quiet, busy[BUSY];
    list_init(&traffic.dirty);
    queue(&traffic, &quiet, 20);
    for (int wave = 0; wave < 2; wave++) {
        for (int i = 0; i < BUSY; i++)
            queue(&traffic, &busy[i], 2000);
        waves_send(&traffic, 0, true);
        assert_true(waves_hold(&traffic, 0));
        while (--traffic.wave.awaited) /* one server answers in each turn */
            waves_send(&traffic, 0, true);
    }
    assert_int_equal(quiet.out.given, 20);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_waves_of_large_batches_do_not_starve_a_small_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
