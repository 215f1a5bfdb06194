/* A file queue passes on every byte in order, whatever its disk does. */
#include "common/io/io_job.h"
#include "common/io/sim.h"
#include "server/repl/core/file_queue.h"
#include "tests/unit/io/io_fixture.h"
#include <errno.h>

#define MB ((int64_t)1 << 20)

struct disk {
    int64_t size;
    enum sim_disk_call failing_call;
    unsigned failures, good_calls;
};

static void turn_loop(void *io) {
    io_turn(io, 1000);
}

static void finish_jobs(struct sim_world *world, struct io *io) {
    while (io_jobs_pending(io))
        assert_true(sim_step(world));
}

static void take(void *received, struct slice bytes) {
    buf_append_slice(received, bytes);
}

/* Passes 12 MB to a slow reader, and returns the most that the file held. */
static int64_t pass_through(struct disk disk) {
    char error[160];
    struct sim_world *world = sim_create(&(struct sim_config){.seed = 1});
    struct io *io = io_create(&(struct io_config){.engine = IO_ENGINE_SIM, .world = world}, error);
    struct logger log = {.level = LOG_LEVEL_NOTHING};
    struct resp_pool pool;
    struct buf expected = {0}, received = {0};
    sim_set_turn(io, turn_loop, io);
    resp_pool_init(&pool);
    sim_disk_limit(io, (size_t)disk.size);
    if (disk.failures) sim_disk_fail(io, disk.failing_call, EIO, disk.good_calls, disk.failures);
    struct file_queue_conf conf = {.io = io,
                                   .log = &log,
                                   .pool = &pool,
                                   .file_max = 3 * MB + 1,
                                   .leave_free = 8 * MB,
                                   .name = "test",
                                   .without_file = "",
                                   .take = take,
                                   .owner = &received};
    struct file_queue *queue = file_queue_create(&conf, ".");
    int64_t peak = 0;
    for (unsigned turn = 0; expected.len < 12 * MB || file_queue_bytes(queue); turn++) {
        assert_true(turn < 1000);
        uint64_t words[25001];
        if (expected.len < 12 * MB) {
            for (size_t i = 0; i < sizeof(words) / sizeof(*words); i++)
                words[i] = expected.len + i;
            buf_append(&expected, words, sizeof(words));
            resp_raw(file_queue_input(queue), words, sizeof(words));
        }
        assert_true(file_queue_turn(queue, turn % 7 == 0));
        finish_jobs(world, io);
        int64_t stored = (int64_t)(file_queue_bytes(queue) - file_queue_memory_bytes(queue));
        if (stored > peak) peak = stored;
    }
    assert_true(received.len == expected.len && memcmp(received.ptr, expected.ptr, expected.len) == 0);

    resp_raw(file_queue_input(queue), expected.ptr, MB);
    assert_true(file_queue_turn(queue, false));
    file_queue_destroy(&queue); /* during a write, if the disk works */
    finish_jobs(world, io);
    buf_deinit(&expected);
    buf_deinit(&received);
    resp_pool_deinit(&pool);
    io_destroy(&io);
    sim_destroy(&world);
    return peak;
}

static void the_file_is_bounded(void **state) {
    assert_int_equal(pass_through((struct disk){0}), 3 * MB + 1);
}

static void the_disk_keeps_room(void **state) {
    assert_in_range(pass_through((struct disk){.size = 10 * MB}), MB, 2 * MB);
    assert_int_equal(pass_through((struct disk){.size = 7 * MB}), 0);
}

static void disk_errors_lose_nothing(void **state) {
    assert_int_equal(pass_through((struct disk){.failing_call = SIM_DISK_OPEN, .failures = 1}), 0);
    for (unsigned good = 2; good < 20; good += 12) {
        pass_through((struct disk){.failing_call = SIM_DISK_WRITE, .failures = 1, .good_calls = good});
        pass_through((struct disk){.failing_call = SIM_DISK_WRITE, .failures = 100, .good_calls = good});
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_file_is_bounded),
        cmocka_unit_test(the_disk_keeps_room),
        cmocka_unit_test(disk_errors_lose_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
