/* Lock files: a path belongs to one process at a time. */
#include "common/base/mem.h"
#include "common/io/io_file.h"
#include "common/io/io_lockfile.h"
#include "common/io/sim.h"
#include "tests/unit/io/io_fixture.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static char folder[64], path[96], lock[96];

static int setup(void **state) {
    strcpy(folder, "/tmp/torc-lock-XXXXXX");
    if (mkdtemp(folder) == NULL) return -1;
    snprintf(path, sizeof(path), "%s/data", folder);
    snprintf(lock, sizeof(lock), "%s/.data.lock", folder);
    return 0;
}

static int teardown(void **state) {
    chmod(folder, 0700);
    unlink(lock);
    return rmdir(folder);
}

static struct io *real(void) {
    char error[160];
    struct io_config config = {.engine = IO_ENGINE_EPOLL};
    struct io *io = io_create(&config, error);
    assert_non_null(io);
    return io;
}

static void a_busy_lock_names_its_holder(void **state) {
    struct io *io = real();
    struct io_lockfile first = {0}, second = {0};
    struct buf other = {0};
    assert_int_equal(io_lockfile_acquire(&first, io, path, "pid 7, port 1", &other), IO_LOCKFILE_ACQUIRED);
    assert_int_equal(io_lockfile_acquire(&second, io, path, "pid 8, port 2", &other), IO_LOCKFILE_BUSY);
    assert_string_equal(buf_cstr(&other), "pid 7, port 1");
    assert_true(io_lockfile_holds(&first, path) && !io_lockfile_holds(&second, path));
    io_lockfile_set_holder(&first, "p");
    buf_clear(&other);
    assert_int_equal(io_lockfile_acquire(&second, io, path, "pid 8, port 2", &other), IO_LOCKFILE_BUSY);
    assert_string_equal(buf_cstr(&other), "p");
    io_lockfile_release(&first);
    assert_int_equal(access(lock, F_OK), -1);
    assert_int_equal(io_lockfile_acquire(&second, io, path, "pid 8, port 2", &other), IO_LOCKFILE_ACQUIRED);
    io_lockfile_release(&second);
    io_lockfile_release(&second);
    buf_deinit(&other);
    io_destroy(&io);
}

/* A killed process leaves its lock file behind, which does not block the next process. */
static void the_kernel_releases_a_dead_process_lock(void **state) {
    int ready[2];
    assert_int_equal(pipe(ready), 0);
    fflush(stdout);
    pid_t pid = fork();
    assert_true(pid >= 0);
    struct io *io = real();
    struct io_lockfile lockfile = {0};
    struct buf other = {0};
    if (pid == 0) {
        char held = io_lockfile_acquire(&lockfile, io, path, "the child", &other) == IO_LOCKFILE_ACQUIRED;
        if (write(ready[1], &held, 1) != 1) _exit(1);
        for (;;)
            pause();
    }
    char held = 0;
    assert_int_equal(read(ready[0], &held, 1), 1);
    assert_true(held);
    assert_int_equal(io_lockfile_acquire(&lockfile, io, path, "the parent", &other), IO_LOCKFILE_BUSY);
    assert_string_equal(buf_cstr(&other), "the child");
    kill(pid, SIGKILL);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
    assert_int_equal(access(lock, F_OK), 0);
    buf_clear(&other);
    assert_int_equal(io_lockfile_acquire(&lockfile, io, path, "the parent", &other), IO_LOCKFILE_ACQUIRED);
    io_lockfile_release(&lockfile);
    close(ready[0]);
    close(ready[1]);
    buf_deinit(&other);
    io_destroy(&io);
}

/* A lock whose file was removed no longer protects the path. */
static void a_lock_whose_file_was_removed_is_not_held(void **state) {
    struct io *io = real();
    struct io_lockfile first = {0}, second = {0};
    struct buf other = {0};
    assert_int_equal(io_lockfile_acquire(&first, io, path, "a", &other), IO_LOCKFILE_ACQUIRED);
    assert_int_equal(unlink(lock), 0);
    assert_false(io_lockfile_holds(&first, path));
    assert_int_equal(io_lockfile_acquire(&second, io, path, "b", &other), IO_LOCKFILE_ACQUIRED);
    io_lockfile_release(&first); /* must not delete the second holder's file */
    assert_true(io_lockfile_holds(&second, path));
    io_lockfile_release(&second);
    buf_deinit(&other);
    io_destroy(&io);
}

static void locking_is_unavailable_without_a_directory(void **state) {
    struct io *io = real();
    struct io_lockfile lockfile = {0};
    struct buf other = {0};
    assert_int_equal(io_lockfile_acquire(&lockfile, io, "/no/such/folder/data", "a", &other),
                     IO_LOCKFILE_UNAVAILABLE);
    assert_string_equal(buf_cstr(&other), strerror(ENOENT));
    assert_null(lockfile.io);
    buf_deinit(&other);
    io_destroy(&io);
}

static void a_simulated_disk_does_the_same(void **state) {
    struct sim_config sim = {.seed = 1};
    struct sim_world *world = sim_create(&sim);
    struct io_config config = {.engine = IO_ENGINE_SIM, .world = world};
    char error[160];
    struct io *io = io_create(&config, error);
    struct io_lockfile first = {0}, second = {0};
    struct buf other = {0};
    assert_int_equal(io_lockfile_acquire(&first, io, "/data", "a", &other), IO_LOCKFILE_ACQUIRED);
    assert_int_equal(io_lockfile_acquire(&second, io, "/data", "b", &other), IO_LOCKFILE_BUSY);
    sim_disk_kill(io);
    assert_int_equal(io_lockfile_acquire(&second, io, "/data", "b", &other), IO_LOCKFILE_ACQUIRED);
    io_lockfile_release(&second);
    assert_false(io_disk_exists(io, "/.data.lock"));
    mem_free(first.path);
    buf_deinit(&other);
    io_destroy(&io);
    sim_destroy(&world);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_busy_lock_names_its_holder, setup, teardown),
        cmocka_unit_test_setup_teardown(the_kernel_releases_a_dead_process_lock, setup, teardown),
        cmocka_unit_test_setup_teardown(a_lock_whose_file_was_removed_is_not_held, setup, teardown),
        cmocka_unit_test_setup_teardown(locking_is_unavailable_without_a_directory, setup, teardown),
        cmocka_unit_test(a_simulated_disk_does_the_same),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
