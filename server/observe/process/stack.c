/* Stack traces from signal handlers. The interrupted code may hold a lock of the allocator, the C library or
 * syslog. So symbols are looked up in the program's own tables, and lines are formatted on the stack and
 * written only to the log file. */
#include "server/observe/process/stack.h"
#include <dlfcn.h>
#include <errno.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unwind.h>

#define FRAMES_MAX 100

static struct logger alarm_logger; /* global, since a signal handler takes no user argument */

struct trace {
    void *frames[FRAMES_MAX];
    int count;
};

static _Unwind_Reason_Code add_frame(struct _Unwind_Context *context, void *argument) {
    struct trace *trace = argument;
    void *address = (void *)_Unwind_GetIP(context);
    if (address == NULL || trace->count == FRAMES_MAX) return _URC_END_OF_STACK;
    trace->frames[trace->count++] = address;
    return _URC_NO_REASON;
}

static void log_text(struct logger *log, const char *text, int len) {
    if (len > 0) log_raw(log, LOG_LEVEL_WARNING, text, (size_t)len);
}

/* Logs "program(function+0x12) [0x55…]". addr2line finds the source line from the offset in the file. */
static void log_frame(struct logger *log, const void *address) {
    char line[512];
    Dl_info info = {0};
    if (dladdr(address, &info) == 0 || info.dli_fname == NULL) info.dli_fname = "?";
    const void *base = info.dli_sname ? info.dli_saddr : info.dli_fbase;
    int len = snprintf(line, sizeof(line), "%.200s(%.200s+0x%zx) [%p]\n", info.dli_fname,
                       info.dli_sname ? info.dli_sname : "", (size_t)((uintptr_t)address - (uintptr_t)base),
                       address);
    log_text(log, line, len);
}

void stack_log(struct logger *log) {
    static const char title[] = "\n------ STACK TRACE ------\n";
    struct logger file_only = *log;
    struct trace trace = {0};
    _Unwind_Backtrace(add_frame, &trace); /* the compiler's unwinder: not every C library has backtrace() */
    file_only.syslog = false;
    log_text(&file_only, title, sizeof(title) - 1);
    for (int i = 0; i < trace.count; i++)
        log_frame(&file_only, trace.frames[i]);
}

static void on_alarm(int signo, siginfo_t *why, void *state) {
    static const char end[] = "------\n";
    const char *head = why->si_code == SI_TIMER ? "\n--- WATCHDOG TIMER EXPIRED ---" : "\nReceived SIGALRM";
    int saved_errno = errno;
    log_text(&alarm_logger, head, (int)strlen(head));
    stack_log(&alarm_logger);
    log_text(&alarm_logger, end, sizeof(end) - 1);
    errno = saved_errno;
}

void stack_log_on_alarm(struct logger *log) {
    struct sigaction action = {.sa_sigaction = on_alarm, .sa_flags = SA_RESTART | SA_SIGINFO};
    alarm_logger = *log;
    alarm_logger.syslog = false;
    sigemptyset(&action.sa_mask);
    sigaction(SIGALRM, &action, NULL);
}

void stack_ignore_alarm(void) {
    signal(SIGALRM, SIG_IGN);
}
