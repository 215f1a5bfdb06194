/* System calls that a sandbox starts to reject at run time: io falls back to another method, and reports that
 * once. */
#include "common/io/io_int.h"
#include "tests/unit/io/io_fixture.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static bool over;

static void on_done(struct io_file_op *op) {
    over = true;
}

/* Writes one block the way the append-only file writes a group. Returns the errno. */
static int write_block(struct io *io, int fd, char letter, int64_t offset) {
    static char storage[2 * IO_DIRECT_BLOCK];
    char *block = storage + IO_DIRECT_BLOCK - (uintptr_t)storage % IO_DIRECT_BLOCK;
    struct iovec part = {block, IO_DIRECT_BLOCK};
    struct io_file_op op;
    memset(block, letter, IO_DIRECT_BLOCK);
    over = false;
    io_file_write_durable(io, &op, fd, &part, 1, offset, on_done);
    while (!over)
        io_turn(io, 10000);
    char back[2] = "";
    if (op.error == 0)
        assert_int_equal(io_disk_read(io, fd, block, IO_DIRECT_BLOCK, offset), IO_DIRECT_BLOCK);
    back[0] = *block;
    assert_int_equal(back[0], letter);
    return op.error;
}

static int open_file(struct io *io, int flags) {
    char path[] = "/var/tmp/torc-refusal-XXXXXX";
    int made = mkstemp(path);
    assert_true(made >= 0);
    int fd = io_disk_open(io, path, O_RDWR | flags, 0);
    unlink(path);
    close(made);
    return fd;
}

/* Makes every pwritev2 with flags fail, as under gVisor; in helper threads too. */
static bool refuse_sync_writes(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwritev2, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[5])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 0, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EOPNOTSUPP),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof(filter) / sizeof(filter[0]), filter};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
           syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_TSYNC, &program) == 0;
}

static int in_a_sandbox(void) {
    struct io_config config = {.engine = IO_ENGINE_EPOLL};
    char error[160];
    struct io *io = io_create(&config, error);
    int fd = open_file(io, O_DIRECT);
    if (fd < 0) fd = open_file(io, 0);
    bool before = write_block(io, fd, 'a', 0) == 0 && io_disk_refusal(io) == NULL;
    if (!refuse_sync_writes()) return 77;
    bool after = true, reported = false;
    for (int i = 1; i < 4; i++) {
        after &= write_block(io, fd, (char)('a' + i), i * IO_DIRECT_BLOCK) == 0;
        const char *refusal = io_disk_refusal(io);
        if (refusal) reported = !reported && strstr(refusal, "RWF_DSYNC");
    }
    io_disk_close(io, fd);
    io_destroy(&io);
    return before && after && reported ? 0 : 1;
}

static void rejected_sync_writes_fall_back_to_fsync(void **state) {
    fflush(stdout);
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) _exit(in_a_sandbox());
    int status;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFEXITED(status));
    if (WEXITSTATUS(status) == 77) skip();
    assert_int_equal(WEXITSTATUS(status), 0);
}

/* --- io_uring rejects file operations --- */

static int refused_with;

static void refuse(struct io *io, struct io_file_op *op) {
    io_file_stepped(op, -refused_with);
}

static void helper_threads_take_over_rejected_file_operations(void **state) {
    static const int errors[] = {EINVAL, EOPNOTSUPP, EPERM, ENOSYS};
    for (unsigned e = 0; e < 4; e++) {
        struct io_config config = {.engine = IO_ENGINE_EPOLL};
        char error[160], bytes[] = "text";
        struct io *io = io_create(&config, error);
        struct io_engine_ops ops = *io->ops;
        refused_with = errors[e];
        ops.file_write = ops.file_sync = refuse;
        io->ops = &ops;
        int fd = open_file(io, 0);
        struct iovec part = {bytes, 4};
        struct io_file_op op;
        for (int i = 0; i < 3; i++) {
            over = false;
            part = (struct iovec){bytes, 4};
            io_file_write(io, &op, fd, &part, 1, 4 * i, on_done);
            assert_false(over);
            TURN_UNTIL(io, over);
            assert_int_equal(op.error, 0);
            over = false;
            io_file_sync(io, &op, fd, on_done);
            TURN_UNTIL(io, over);
            assert_int_equal(op.error, 0);
        }
        assert_int_equal(io_disk_size(io, fd), 12);
        assert_non_null(strstr(io_disk_refusal(io), "io_uring"));
        assert_null(io_disk_refusal(io));
        assert_int_equal(write_block(io, fd, 'x', 0), 0);
        io_disk_close(io, fd);
        /* If the helper threads fail too, it is an ordinary I/O error and not a restriction of the system. */
        over = false;
        part = (struct iovec){bytes, 4};
        io_file_write(io, &op, fd, &part, 1, 0, on_done);
        TURN_UNTIL(io, over);
        assert_int_equal(op.error, EBADF);
        assert_int_equal(io_jobs_pending(io), 0);
        io_destroy(&io);
    }
}

/* --- io_uring is rejected altogether --- */

static struct {
    struct io_stream stream, peer;
    int accepted, ended, closed, received;
} seen;

static void on_recv(struct io_stream *s, struct io_buf buf) {
    seen.received += (int)buf.len;
    io_buf_return(s->io, buf);
}
static void on_eof(struct io_stream *s, int error) {
    seen.ended++;
    io_stream_close(s);
}
static void on_closed(struct io_stream *s) {
    seen.closed++;
}
static void on_connected(struct io_stream *s, int error) {
    if (error) io_stream_close(s);
}
static const struct io_stream_ops stream_ops = {
    .on_recv = on_recv, .on_eof = on_eof, .on_closed = on_closed, .on_connected = on_connected};

static void on_accept(struct io_listener *l, int socket) {
    seen.accepted++;
    io_stream_open(l->io, &seen.stream, &stream_ops, socket, false);
}

static bool refuse_the_ring(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_io_uring_enter, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof(filter) / sizeof(filter[0]), filter};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
           syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_TSYNC, &program) == 0;
}

static void connect_and_send(struct io *io, const struct io_addr *addr) {
    int received = seen.received;
    struct iovec part = {"hello", 5};
    io_stream_connect(io, &seen.peer, &stream_ops, addr, NULL);
    TURN_UNTIL(io, !(seen.peer.state & S_CONNECTING));
    io_stream_send(&seen.peer, &part, 1);
    TURN_UNTIL(io, seen.received == received + 5);
}

static int with_a_ring_that_goes(void) {
    struct io_config config = {.engine = IO_ENGINE_URING};
    char error[160];
    struct io *io = io_create(&config, error);
    if (io == NULL) return 77;
    struct io_listener listener;
    struct io_listen_options options = {0};
    assert_true(io_addr_parse(&options.addr, "127.0.0.1", 0));
    assert_int_equal(io_listen(io, &listener, &options, on_accept), 0);
    struct io_addr addr;
    assert_true(io_listener_local(&listener, &addr));
    connect_and_send(io, &addr);
    int fd = open_file(io, 0);
    if (!refuse_the_ring()) return 77;
    assert_int_equal(write_block(io, fd, 'a', 0), 0); /* starts on the ring, and still completes */
    TURN_UNTIL(io, seen.closed == 2);
    assert_int_equal(seen.ended, 2);
    assert_int_equal(io_engine(io), IO_ENGINE_EPOLL);
    assert_non_null(strstr(io_engine_reason(io), "io_uring is refused since it ran"));
    const char *reported = NULL;
    for (const char *refusal; (refusal = io_disk_refusal(io));)
        if (strstr(refusal, "epoll takes its place")) reported = refusal;
    assert_non_null(reported);
    connect_and_send(io, &addr); /* the listener survived the switch */
    assert_int_equal(write_block(io, fd, 'b', IO_DIRECT_BLOCK), 0);
    io_stream_close(&seen.peer);
    io_stream_close(&seen.stream);
    io_listener_close(&listener, NULL);
    TURN_UNTIL(io, seen.closed == 4);
    io_turn(io, 0);
    io_disk_close(io, fd);
    io_destroy(&io);
    return 0;
}

static void epoll_replaces_a_rejected_ring(void **state) {
    fflush(stdout);
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) _exit(with_a_ring_that_goes());
    int status;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFEXITED(status));
    if (WEXITSTATUS(status) == 77) skip();
    assert_int_equal(WEXITSTATUS(status), 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rejected_sync_writes_fall_back_to_fsync),
        cmocka_unit_test(helper_threads_take_over_rejected_file_operations),
        cmocka_unit_test(epoll_replaces_a_rejected_ring),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
