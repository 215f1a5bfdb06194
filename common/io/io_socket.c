/* Sockets of the kernel: what both real engines do alike, outside of the hot paths. */
#include "common/io/io_int.h"
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stddef.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define BACKLOG_DEFAULT 511
#define CHECK_TRIES     60  /* times 5 ms. A check often meets a port that a living process has */
#define BIND_TRIES      400 /* the same for a start, which fails without the port */

static void set_option(int fd, int level, int option, int value) {
    /* Options that a kind of socket does not know are of no use to it either. */
    (void)setsockopt(fd, level, option, &value, sizeof value);
}

/* The kernel probes after `idle_seconds` of silence, three times within as long again. */
static int keepalive(int fd, unsigned idle_seconds) {
    int on = idle_seconds > 0;
    if (setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on) < 0) return errno;
    if (on) {
        int interval = (int)idle_seconds / 3;
        set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, (int)idle_seconds);
        set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, interval ? interval : 1);
        set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, 3);
    }
    return 0;
}

int io_stream_keepalive(struct io_stream *s, unsigned idle_seconds) {
    struct io_addr local;
    if (s->io->ops->id == IO_ENGINE_SIM) return 0;
    if (!io_stream_local(s, &local)) return ENOTCONN;
    return local.sa.ss_family == AF_UNIX ? 0 : keepalive(s->fd, idle_seconds);
}

/* A process that was killed may leave its listening socket behind for some milliseconds: the kernel takes
 * io_uring's rings down in the background. Whoever restarts it at once must not stumble over that. */
static int bind_patiently(int fd, const struct io_addr *addr, int backlog, int tries_max) {
    bool bound = false; /* two that start together may both bind, and one then listens */
    for (int tries = 1;; tries++) {
        bound = bound || bind(fd, (const struct sockaddr *)&addr->sa, addr->len) == 0;
        if (bound && listen(fd, backlog) == 0) return 0;
        if (errno != EADDRINUSE || addr->sa.ss_family == AF_UNIX || tries >= tries_max) return errno;
        nanosleep(&(struct timespec){.tv_nsec = 5 * 1000 * 1000}, NULL);
    }
}

int io_listen_check(const struct io_addr *addr) {
    int fd = socket(addr->sa.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return errno;
    set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
    if (addr->sa.ss_family == AF_INET6) set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    int error = bind_patiently(fd, addr, 0, CHECK_TRIES);
    close(fd);
    return error;
}

bool io_unix_lives(const struct io_addr *addr, int *pid) {
    struct ucred peer = {0};
    socklen_t len = sizeof(peer);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) return false;
    bool lives = connect(fd, (const struct sockaddr *)&addr->sa, addr->len) == 0;
    if (lives) (void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len);
    if (!lives) lives = errno == EAGAIN; /* many others wait for it */
    *pid = peer.pid;
    close(fd);
    return lives;
}

int io_datagram_send(const char *path, const char *bytes, size_t len) {
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t path_len = strlen(path);
    if (path_len >= sizeof(to.sun_path)) return ENAMETOOLONG;
    memcpy(to.sun_path, path, path_len);
    if (to.sun_path[0] == '@') to.sun_path[0] = '\0';
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return errno;
    socklen_t to_len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + path_len);
    ssize_t sent = sendto(fd, bytes, len, MSG_DONTWAIT | MSG_NOSIGNAL, (struct sockaddr *)&to, to_len);
    int error = sent < 0 ? errno : 0;
    close(fd);
    return error;
}

int io_socket_listen(struct io_listener *l, const struct io_listen_options *options) {
    struct io_addr addr = options->addr;
    int error, family = addr.sa.ss_family;
    int fd = options->adopt ? options->fd : socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return errno;
    if (options->adopt) family = io_socket_name(l->io, fd, false, &addr) ? addr.sa.ss_family : AF_INET;
    if (family != AF_UNIX) {
        /* Accepted sockets inherit these, which saves the calls per connection. */
        set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
        error = keepalive(fd, options->keepalive_s);
        if (error) goto fail;
        if (options->mark && setsockopt(fd, SOL_SOCKET, SO_MARK, &options->mark, sizeof(options->mark)) < 0) {
            error = errno;
            goto fail;
        }
        if (options->reuse_port) set_option(fd, SOL_SOCKET, SO_REUSEPORT, 1); /* an adopted one may lack it */
    }
    if (!options->adopt) {
        set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
        if (family == AF_INET6) set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
        error = bind_patiently(fd, &addr, options->backlog ? options->backlog : BACKLOG_DEFAULT,
                               options->at_once ? 1 : BIND_TRIES);
        if (error) goto fail;
        if (family == AF_UNIX && options->unix_permissions)
            (void)chmod(((struct sockaddr_un *)&addr.sa)->sun_path, options->unix_permissions);
    }
    l->fd = fd;
    return 0;
fail:
    if (!options->adopt) close(fd);
    return error;
}

int io_socket_connecting(const struct io_addr *addr, const struct io_addr *from, int *error) {
    int fd = socket(addr->sa.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        *error = errno;
        return -1;
    }
    if (addr->sa.ss_family != AF_UNIX) set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    if (from && bind(fd, (const struct sockaddr *)&from->sa, from->len) < 0) {
        *error = errno;
        close(fd);
        return -1;
    }
    return fd;
}

void io_socket_refuse_now(struct io *io, int socket, const char *text, size_t len) {
    /* The peer may not listen any more: then it misses nothing. */
    if (len && send(socket, text, len, MSG_DONTWAIT | MSG_NOSIGNAL) < 0) errno = 0;
    close(socket);
}

bool io_socket_name(struct io *io, int socket, bool peer, struct io_addr *out) {
    out->len = sizeof out->sa;
    struct sockaddr *sa = (struct sockaddr *)&out->sa;
    return (peer ? getpeername(socket, sa, &out->len) : getsockname(socket, sa, &out->len)) == 0;
}
