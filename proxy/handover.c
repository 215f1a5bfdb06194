/* Between fork and exec only what is safe in a process of several threads happens: descriptors lose their
 * mark that exec closes them, signals are as they were at start. */
#include "proxy/handover.h"
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/service/log_writer.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#define SOCKETS_NAME "TORC_PROXY_SOCKETS" /* "descriptor@127.0.0.1:6379 …" */
#define PARENT_NAME  "TORC_PROXY_PARENT"
#define FIRST_NAME                                                                                           \
    "TORC_PROXY_FIRST" /* a pipe to process 1: each that takes over writes its number there                  \
                        */

struct inherited_socket {
    int fd; /* atomic; -1: taken */
    char at[IO_ADDR_TEXT_MAX];
};

/* --- the new process --- */

void handover_take(struct inheritance *in) {
    const char *text = getenv(SOCKETS_NAME);
    *in = (struct inheritance){0};
    while (text && *text) {
        char *at;
        long fd = strtol(text, &at, 10);
        size_t len = strcspn(at, " ");
        if (*at != '@' || len > IO_ADDR_TEXT_MAX || fd < 0 || fcntl((int)fd, F_SETFD, FD_CLOEXEC)) break;
        in->sockets = mem_realloc(in->sockets, (in->count + 1) * sizeof(*in->sockets));
        struct inherited_socket *s = &in->sockets[in->count++];
        s->fd = (int)fd;
        memcpy(s->at, at + 1, len - 1);
        s->at[len - 1] = '\0';
        text = at + len + (at[len] == ' ');
    }
    unsetenv(SOCKETS_NAME);
}

int handover_claim(struct inheritance *in, const struct io_addr *at) {
    char wanted[IO_ADDR_TEXT_MAX];
    io_addr_text(at, wanted);
    for (unsigned i = 0; i < in->count; i++) {
        if (strcmp(in->sockets[i].at, wanted) != 0) continue;
        int fd = __atomic_exchange_n(&in->sockets[i].fd, -1, __ATOMIC_SEQ_CST);
        if (fd >= 0) return fd;
    }
    return -1;
}

/* A socket that nobody accepts from would keep its clients waiting for ever. */
static void close_rest(struct inheritance *in) {
    for (unsigned i = 0; i < in->count; i++) {
        int fd = __atomic_exchange_n(&in->sockets[i].fd, -1, __ATOMIC_SEQ_CST);
        if (fd >= 0) close(fd);
    }
}

static long number_in(const char *name) {
    const char *text = getenv(name);
    return text ? strtol(text, NULL, 10) : 0;
}

void handover_done(struct inheritance *in, struct logger *log) {
    long parent = number_in(PARENT_NAME), first = number_in(FIRST_NAME);
    pid_t self = getpid();
    close_rest(in);
    if (first > 2 && write((int)first, &self, sizeof(self)) != sizeof(self))
        log_warning(log, "Process 1 cannot be told who serves now: %s", strerror(errno));
    if (parent > 0 && parent == getppid()) kill((pid_t)parent, SIGQUIT);
    unsetenv(PARENT_NAME);
}

void handover_deinit(struct inheritance *in) {
    close_rest(in);
    mem_free(in->sockets);
    *in = (struct inheritance){0};
}

/* --- the old one --- */

/* Process 1 hears from all that come after it through one pipe. */
static int first_pipe[2] = {-1, -1};

static void open_first_pipe(void) {
    char text[16];
    if (getpid() != 1 || first_pipe[0] >= 0 || pipe2(first_pipe, O_CLOEXEC | O_NONBLOCK)) return;
    snprintf(text, sizeof(text), "%d", first_pipe[1]);
    setenv(FIRST_NAME, text, 1);
}

pid_t handover_start(struct io *io, struct logger *log, const char *program, char **argv,
                     const struct io_listener *const *listeners, unsigned count) {
    struct buf text = {0}; /* the environment is written before the fork, since that may allocate */
    char parent[24], at[IO_ADDR_TEXT_MAX];
    for (unsigned i = 0; i < count; i++) {
        struct io_addr addr;
        if (io_listener_local(listeners[i], &addr))
            buf_printf(&text, "%s%d@%s", text.len ? " " : "", listeners[i]->fd, io_addr_text(&addr, at));
    }
    snprintf(parent, sizeof(parent), "%d", (int)getpid());
    open_first_pipe();
    setenv(SOCKETS_NAME, buf_cstr(&text), 1);
    setenv(PARENT_NAME, parent, 1);
    pid_t child = fork();
    if (child == 0) {
        for (unsigned i = 0; i < count; i++)
            fcntl(listeners[i]->fd, F_SETFD, 0);
        if (first_pipe[1] >= 0) fcntl(first_pipe[1], F_SETFD, 0);
        io_signals_restore(io);
        log_writer_flush();
        execv(program, argv);
        _exit(127);
    }
    unsetenv(SOCKETS_NAME);
    unsetenv(PARENT_NAME);
    if (child < 0)
        log_warning(log, "The restart failed: %s", strerror(errno));
    else
        log_warning(log, "Restarting %s as process %d; this one goes on until that one listens", program,
                    (int)child);
    buf_deinit(&text);
    return child < 0 ? 0 : child;
}

bool handover_failed(struct logger *log, pid_t child) {
    int status;
    if (waitpid(child, &status, WNOHANG) != child) return false;
    log_warning(log, "The restart failed: process %d ended with %s %d; this one goes on", (int)child,
                WIFSIGNALED(status) ? "signal" : "code",
                WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    return true;
}

/* --- process 1 --- */

static pid_t who_serves(pid_t known) {
    pid_t latest;
    while (first_pipe[0] >= 0 && read(first_pipe[0], &latest, sizeof(latest)) == sizeof(latest))
        known = latest;
    return known;
}

bool handover_has_crashed(pid_t *successor) {
    siginfo_t end = {0};
    *successor = who_serves(*successor);
    if (waitid(P_PID, (id_t)*successor, &end, WEXITED | WNOHANG | WNOWAIT) != 0) return false;
    return end.si_pid && (end.si_code != CLD_EXITED || end.si_status != 0);
}

/* Orphans of the container come to process 1, too. */
int handover_stay(pid_t successor, struct logger *log) {
    static const int signals[] = {SIGTERM, SIGINT, SIGHUP, SIGUSR2, SIGQUIT, SIGCHLD};
    sigset_t set;
    sigemptyset(&set);
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++)
        sigaddset(&set, signals[i]);
    sigprocmask(SIG_BLOCK, &set, NULL);
    log_notice(log, "The last client has gone; process 1 stays as long as process %d serves", (int)successor);
    for (;;) {
        int status;
        pid_t ended;
        while ((ended = waitpid(-1, &status, WNOHANG)) > 0) {
            successor = who_serves(successor);
            if (ended == successor) return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
        }
        if (ended < 0 && errno == ECHILD) return 0;
        int signo = sigwaitinfo(&set, NULL);
        successor = who_serves(successor);
        if (signo > 0 && signo != SIGCHLD) kill(successor, signo);
    }
}
