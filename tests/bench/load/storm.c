/* A handshake storm (see storm.h). Each connection does connect ─► handshake ─► PING ─► +PONG ─► close, and
 * is then replaced by the next. Cryptography costs more than system calls here, so OpenSSL uses the sockets
 * directly, under epoll. */
#include "storm.h"

#include "tls.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

enum { EVENTS = 64 };
enum outcome { WAITS, ANSWERED, FAILED };

static void need(bool ok) {
    if (ok) return;
    perror("load: handshakes");
    exit(2);
}

static enum outcome step(SSL *ssl) {
    static const char ping[] = "PING\r\n";
    char reply[16];
    if (!SSL_is_init_finished(ssl)) {
        int done = SSL_do_handshake(ssl);
        if (done != 1) return SSL_get_error(ssl, done) == SSL_ERROR_WANT_READ ? WAITS : FAILED;
        return SSL_write(ssl, ping, sizeof ping - 1) > 0 ? WAITS : FAILED;
    }
    int n = SSL_read(ssl, reply, sizeof reply);
    if (n > 0) return reply[0] == '+' ? ANSWERED : FAILED;
    return SSL_get_error(ssl, n) == SSL_ERROR_WANT_READ ? WAITS : FAILED;
}

/* Creates a client whose ClientHello is already computed, in memory. */
static SSL *prepare(void) {
    SSL *ssl = tls_client();
    (void)SSL_do_handshake(ssl);
    return ssl;
}

static void begin(int epoll_fd, const struct net_options *to, SSL *ssl) {
    char *hello = NULL;
    long len = BIO_get_mem_data(SSL_get_wbio(ssl), &hello);
    int fd = net_connect(to, 0);
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = ssl};
    need(write(fd, hello, (size_t)len) == len && SSL_set_fd(ssl, fd) == 1);
    need(fcntl(fd, F_SETFL, O_NONBLOCK) == 0 && epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0);
}

uint64_t storm_run(const struct net_options *to, uint64_t count, bool hold, volatile uint64_t *progress) {
    uint64_t begun = 0, ended = 0, failed = 0;
    int epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    SSL **first = calloc(to->connections, sizeof(SSL *));
    need(epoll_fd >= 0 && first);
    for (unsigned i = 0; i < to->connections && i < count; i++)
        first[i] = prepare();
    if (hold) raise(SIGSTOP);
    while (ended < count) {
        struct epoll_event events[EVENTS];
        for (; begun < count && begun - ended < to->connections; begun++)
            begin(epoll_fd, to, begun < to->connections ? first[begun] : prepare());
        int n = epoll_wait(epoll_fd, events, EVENTS, -1);
        need(n >= 0 || errno == EINTR);
        for (int i = 0; i < n; i++) {
            SSL *ssl = events[i].data.ptr;
            ++*progress;
            ERR_clear_error();
            enum outcome outcome = step(ssl);
            if (outcome == WAITS) continue;
            failed += outcome == FAILED;
            close(SSL_get_fd(ssl));
            SSL_free(ssl);
            ended++;
        }
    }
    free(first);
    close(epoll_fd);
    return failed;
}
