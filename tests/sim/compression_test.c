/* Compression in a simulated server, with its real periods: the same seed gives the same history. */
#include "server/types/string/string.h"
#include "tests/sim/machine.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

#define KEYS    16000
#define STEP_US 50000
#define STEPS   600

static void fill(struct machine *m) {
    struct keyspace *ks = &m->server->keyspace;
    struct mem_account *outside = mem_account_enter(&m->server->account);
    for (unsigned i = 0; i < KEYS; i++) {
        char name[16], text[400];
        struct slice key = {name, (size_t)snprintf(name, sizeof(name), "s%u", i)};
        int len =
            snprintf(text, sizeof(text), "{\"user\":%u,\"theme\":\"dark\",\"visits\":%0300u}", i * 7919, i);
        struct entry *e = string_create(key, (struct slice){text, (size_t)len}, ENTRY_NO_DEADLINE);
        database_insert(keyspace_database(ks, 0), hash_slice(&ks->secret, key), e);
    }
    mem_account_enter(outside);
}

static struct sim_world *start_filled(struct machine *m) {
    struct sim_world *sim = sim_create(&(struct sim_config){.seed = 1});
    machine_init(m, sim, 1, 7000);
    machine_start(m, 1, NULL, (const char *const[]){"--appendonly", "no", NULL});
    sim_run_until(sim, sim_now_us(sim) + 1000000);
    fill(m);
    return sim;
}

/* Notes the compressed bytes after each step. */
static void run_world(uint64_t history[STEPS]) {
    struct machine m;
    struct sim_world *sim = start_filled(&m);
    const struct compression *c = &m.server->compression;
    for (int i = 0; i < STEPS; i++) {
        sim_run_until(sim, sim_now_us(sim) + STEP_US);
        history[i] = c->dictionary_count ? c->dictionaries[0]->stored_bytes : 0;
    }
    assert_int_equal(c->dictionary_count, 1);
    assert_int_equal(dictionary_values(c->dictionaries[0]), KEYS);
    machine_stop(&m, END_CLEAN);
    machine_deinit(&m);
    sim_destroy(&sim);
}

static void strings_are_compressed_after_ten_seconds_and_the_same_way_each_time(void **state) {
    static uint64_t first[STEPS], second[STEPS];
    run_world(first);
    run_world(second);
    assert_int_equal(first[10000000 / STEP_US], 0);
    assert_memory_equal(first, second, sizeof(first));
}

static void gaps_between_requests_do_not_raise_the_share_of_the_thread(void **state) {
    struct machine m;
    struct sim_world *sim = start_filled(&m);
    struct compression *c = &m.server->compression;
    uint64_t commands = 0;
    c->parts.commands = &commands;
    while (c->dictionary_count == 0 || dictionary_values(c->dictionaries[0]) < KEYS / 10) {
        commands++;
        sim_run_until(sim, sim_now_us(sim) + 500);
        assert_in_range(c->percent, 0, 12);
        assert_in_range(commands, 1, 100000);
    }
    sim_run_until(sim, sim_now_us(sim) + 10000);
    assert_int_equal(c->percent, 50);
    machine_stop(&m, END_CLEAN);
    machine_deinit(&m);
    sim_destroy(&sim);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(strings_are_compressed_after_ten_seconds_and_the_same_way_each_time),
        cmocka_unit_test(gaps_between_requests_do_not_raise_the_share_of_the_thread)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
