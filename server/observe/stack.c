/* Whoever is interrupted may hold the allocator's lock, the C library's or that of the system's log. So names
 * are looked up in the program's own tables, and lines are written on the stack, to the file alone. */
#include "server/observe/stack.h"
#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define FRAMES_MAX 100

static struct logger logger_of_alarm; /* signals know no argument */

static void say(struct logger *log, const char *text, int len) {
    if (len > 0) log_raw(log, LOG_LEVEL_WARNING, text, (size_t)len);
}

/* "program(function+0x12) [0x55…]"; addr2line finds the line by the offset into the file. */
static void say_frame(struct logger *log, const void *address) {
    char line[512];
    Dl_info info = {0};
    if (dladdr(address, &info) == 0 || info.dli_fname == NULL) info.dli_fname = "?";
    const void *base = info.dli_sname ? info.dli_saddr : info.dli_fbase;
    int len = snprintf(line, sizeof(line), "%.200s(%.200s+0x%zx) [%p]\n", info.dli_fname,
                       info.dli_sname ? info.dli_sname : "", (size_t)((uintptr_t)address - (uintptr_t)base),
                       address);
    say(log, line, len);
}

void stack_log(struct logger *log) {
    static const char title[] = "\n------ STACK TRACE ------\n";
    struct logger file_only = *log;
    void *frames[FRAMES_MAX];
    int count = backtrace(frames, FRAMES_MAX);
    file_only.syslog = false;
    say(&file_only, title, sizeof(title) - 1);
    for (int i = 0; i < count; i++)
        say_frame(&file_only, frames[i]);
}

static void on_alarm(int signo, siginfo_t *why, void *state) {
    static const char end[] = "------\n";
    const char *head = why->si_code == SI_TIMER ? "\n--- WATCHDOG TIMER EXPIRED ---" : "\nReceived SIGALRM";
    int saved_errno = errno;
    say(&logger_of_alarm, head, (int)strlen(head));
    stack_log(&logger_of_alarm);
    say(&logger_of_alarm, end, sizeof(end) - 1);
    errno = saved_errno;
}

void stack_log_on_alarm(struct logger *log) {
    struct sigaction action = {.sa_sigaction = on_alarm, .sa_flags = SA_RESTART | SA_SIGINFO};
    void *frame;
    logger_of_alarm = *log;
    logger_of_alarm.syslog = false;
    backtrace(&frame, 1); /* loads what it needs, which allocates */
    sigemptyset(&action.sa_mask);
    sigaction(SIGALRM, &action, NULL);
}

void stack_ignore_alarm(void) {
    signal(SIGALRM, SIG_IGN);
}
