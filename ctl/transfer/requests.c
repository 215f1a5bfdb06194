/* What is typed while the process is in the background belongs to the shell. The process may be sent there
 * between the test and the read, which then fails with EIO because SIGTTIN is ignored. */
#include "ctl/transfer/requests.h"
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

static volatile sig_atomic_t cutover_signalled;

static void on_signal(int number) {
    cutover_signalled = 1;
}

void requests_listen(void) {
    signal(SIGUSR1, on_signal);
    signal(SIGTTIN, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
}

static bool is_in_background(void) {
    pid_t foreground = tcgetpgrp(STDIN_FILENO);
    return foreground > 0 && foreground != getpgrp();
}

static enum request_kind parse(const struct ctl *c, struct slice line) {
    if (slice_is(line, "cutover")) return REQUEST_CUTOVER;
    if (slice_is(line, "compare")) return REQUEST_COMPARE;
    ctl_say(c, "Type 'compare' or 'cutover'.\n");
    return REQUEST_NONE;
}

enum request_kind requests_next(struct requests *r, const struct ctl *c) {
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    char byte;
    if (cutover_signalled) {
        cutover_signalled = 0;
        return REQUEST_CUTOVER;
    }
    while (!r->input_ended && poll(&input, 1, 0) > 0 && !is_in_background()) {
        ssize_t len = read(STDIN_FILENO, &byte, 1);
        if (len < 0 && (errno == EINTR || errno == EAGAIN || is_in_background())) break;
        r->input_ended = len <= 0;
        if (len > 0 && byte != '\n') {
            if (r->len < sizeof(r->typed)) r->typed[r->len++] = byte;
        } else if (r->len) {
            struct slice line = {r->typed, r->len};
            r->len = 0;
            return parse(c, line);
        }
    }
    return REQUEST_NONE;
}
