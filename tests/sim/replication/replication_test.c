/* Checks in the simulator (world.h) that replicas converge and acknowledged writes survive, and that these
 * checks find the planted bugs (planted.h). */
#include "common/io/io_file.h"
#include "tests/sim/replication/planted.h"
#include "tests/sim/replication/world.h"
#include "tests/unit/support/test.h"
#include <fcntl.h>
#include <stdlib.h>

#define PLANTED_SEEDS 100 /* each bug must be found within this many seeds */
#ifdef TORC_SANITIZED
#define SEEDS 1 /* a sanitized build is ten times slower */
#else
#define SEEDS 4
#endif

static void run_seed(uint64_t seed, int acks, struct world_result *result) {
    struct world *w = world_begin(seed, (unsigned)acks);
    world_inject_faults(w);
    world_end(w, result->failure);
}

static void run_split_transaction(uint64_t seed, int acks, struct world_result *result) {
    struct world *w = world_begin(2 * seed + 1, (unsigned)acks);
    world_drop_link_within_transaction(w);
    world_end(w, result->failure);
}

static uint64_t trace_of(uint64_t seed) {
    char failure[FAILURE_MAX];
    struct world *w = world_begin(seed, 1);
    world_inject_faults(w);
    uint64_t trace = sim_trace(w->sim);
    world_end(w, failure);
    return trace;
}

static void a_seed_replays_to_the_byte(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    uint64_t first = trace_of(1);
    assert_true(trace_of(1) == first);
    assert_true(trace_of(2) != first);
}

static void synced_writes_survive(void **state) {
    seeds_run(run_seed, 0, SEEDS, NULL);
}

static void writes_on_one_replica_survive_a_loss(void **state) {
    seeds_run(run_seed, 1, SEEDS, NULL);
}

static void writes_on_two_replicas_survive_two_losses(void **state) {
    seeds_run(run_seed, 2, SEEDS, NULL);
}

static void a_link_may_end_within_a_transaction(void **state) {
    seeds_run_scenario(run_split_transaction, 0);
}

static void replicas_converge_by_catch_ups(void **state) {
    world_catches_up = true;
    seeds_run(run_seed, 1, SEEDS, NULL);
    world_catches_up = false;
}

/* If the old and the new data do not fit into memory together, a replica drops the old data and serves
 * nothing until the full sync is complete. */
static void old_data_is_dropped_if_both_sets_do_not_fit(void **state) {
    struct world *w = world_begin(1, 0);
    world_run(w, 1000000);
    struct io *machine = w->nodes[1].server->io;
    int fd = io_disk_open(machine, "/sys/fs/cgroup/memory.max", O_CREAT | O_WRONLY, 0644);
    assert_true(fd >= 0);
    assert_int_equal(io_disk_write(machine, fd, "100000\n", 7, 0), 7);
    io_disk_close(machine, fd);
    repl_set_primary(world_repl(w, 1), NULL, 0, true);
    world_run(w, 1000000);
    assert_true(keyspace_count(&w->nodes[1].server->keyspace) > 0);
    repl_set_primary(world_repl(w, 1), "127.0.0.1", w->nodes[0].port, true); /* node 0 is the primary */
    bool dropped = false;
    for (int i = 0; i < 200000 && !dropped && sim_step(w->sim); i++)
        dropped = w->nodes[1].server->persist.loading;
    assert_true(dropped);
    assert_int_equal(keyspace_count(&w->nodes[1].server->keyspace), 0);
    char failure[FAILURE_MAX];
    world_end(w, failure);
    assert_string_equal(failure, "");
}

static void planted_bugs_are_found(void **state) {
    static const struct {
        enum plant plant;
        seeds_world world;
        int acks;
    } bugs[] = {{PLANT_HALF_TRANSACTION, run_split_transaction, 0},
                {PLANT_REUSED_OFFSET, run_seed, 0},
                {PLANT_LOST_SELECT, run_seed, 0},
                {PLANT_EARLY_ACK, run_seed, 1},
                {PLANT_SUB_REPLICA, run_seed, 2}};
#ifdef TORC_SANITIZED
    skip();
#endif
    if (getenv("TORC_SIM_SEED")) skip();
    for (size_t i = 0; i < sizeof(bugs) / sizeof(*bugs); i++) {
        planted = bugs[i].plant;
        uint64_t seed = seeds_find_failure(bugs[i].world, bugs[i].acks, PLANTED_SEEDS);
        planted = PLANT_NONE;
        if (seed == 0) fail_msg("plant %d is not found", bugs[i].plant);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_seed_replays_to_the_byte),
        cmocka_unit_test(synced_writes_survive),
        cmocka_unit_test(writes_on_one_replica_survive_a_loss),
        cmocka_unit_test(writes_on_two_replicas_survive_two_losses),
        cmocka_unit_test(a_link_may_end_within_a_transaction),
        cmocka_unit_test(replicas_converge_by_catch_ups),
        cmocka_unit_test(planted_bugs_are_found),
        cmocka_unit_test(old_data_is_dropped_if_both_sets_do_not_fit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
