#include "tests/unit/io/io_fixture.h"
#include "tests/unit/support/certificate.h"
#include <stdio.h>
#include <unistd.h>

struct fixture_engine fixture_engines[5] = {{IO_ENGINE_URING, false, "io_uring", false},
                                            {IO_ENGINE_URING, true, "io_uring as of an old kernel", false},
                                            {IO_ENGINE_EPOLL, false, "epoll", false},
                                            {IO_ENGINE_URING, false, "io_uring", true},
                                            {IO_ENGINE_EPOLL, false, "epoll", true}};

struct io *fixture_io(void **state, const struct io_config *config) {
    struct io_config own = config ? *config : (struct io_config){0};
    char error[160];
    const struct fixture_engine *wanted = *state;
    own.engine = wanted->engine;
    own.old_kernel = wanted->old_kernel;
    struct io *io = io_create(&own, error);
    if (!io) {
        print_message("skipped, no %s here: %s\n", own.engine == IO_ENGINE_URING ? "io_uring" : "epoll",
                      error);
        skip();
    }
    return io;
}

struct io_addr fixture_addr(const char *host, uint16_t port) {
    struct io_addr addr;
    assert_true(io_addr_parse(&addr, host, port));
    return addr;
}

/* --- TLS --- */

static struct io_tls_context *tls;

struct io_tls_context *fixture_tls(void) {
    char path[64], error[IO_TLS_ERROR_MAX];
    if (tls) return tls;
    snprintf(path, sizeof path, "/tmp/torc-io-%d.pem", (int)getpid());
    FILE *file = fopen(path, "w");
    certificate_write(file);
    fclose(file);
    struct io_tls_settings settings = {
        .cert_file = path, .key_file = path, .ca_file = path, .clients = IO_TLS_CLIENT_CERT_REQUIRED};
    tls = io_tls_context_create(&settings, error);
    if (tls == NULL) fail_msg("%s", error);
    unlink(path);
    return tls;
}

void fixture_tls_end(void) {
    io_tls_context_release(tls);
    tls = NULL;
}

void fixture_stream_open(void **state, struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                         int socket) {
    const struct fixture_engine *wanted = *state;
    if (wanted->encrypted)
        io_stream_open_tls(io, s, ops, socket, fixture_tls());
    else
        io_stream_open(io, s, ops, socket, false);
}

void fixture_stream_connect(void **state, struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                            const struct io_addr *addr) {
    const struct fixture_engine *wanted = *state;
    if (wanted->encrypted)
        io_stream_connect_tls(io, s, ops, "localhost", addr, NULL, fixture_tls());
    else
        io_stream_connect(io, s, ops, addr, NULL);
}
