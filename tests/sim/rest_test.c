/* Servers at rest keep their periods, although each wake-up is late by another amount. */
#include "tests/sim/machine.h"
#include "tests/unit/support/test.h"

#define SECOND_US  1000000
#define PING_BYTES (sizeof("*1\r\n$4\r\nping\r\n") - 1)

static void a_primary_pings_in_every_period(void **state) {
    static const char *const options[] = {"--repl-ping-replica-period", "1", "--repl-diskless-sync-delay",
                                          "0", NULL};
    struct sim_world *sim = sim_create(&(struct sim_config){.seed = 1, .turn_max_us = 400});
    struct machine primary, replica;
    machine_init(&primary, sim, 2, 7000);
    machine_init(&replica, sim, 3, 7000);
    machine_start(&primary, 1, NULL, options);
    machine_start(&replica, 2, &primary, options);
    sim_run_until(sim, sim_now_us(sim) + 5 * SECOND_US);
    uint64_t offset = primary.server->repl.stream.applied;
    for (int i = 0; i < 100; i++) { /* 30 seconds */
        machine_pause(&primary, i % 2 == 0);
        sim_run_until(sim, sim_now_us(sim) + SECOND_US * 3 / 10);
    }
    assert_in_range((primary.server->repl.stream.applied - offset) / PING_BYTES, 29, 31);
    machine_stop(&replica, END_KILLED);
    machine_stop(&primary, END_KILLED);
    machine_deinit(&replica);
    machine_deinit(&primary);
    sim_destroy(&sim);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_primary_pings_in_every_period)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
