/* A kernel timer that sends a signal to one thread. The signal's value points to the alarm, so several
 * servers in one process can each have their own. */
#include "common/io/io_alarm.h"
#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#ifndef sigev_notify_thread_id
#define sigev_notify_thread_id _sigev_un._tid
#endif

#define ALARM_SIGNAL (SIGRTMIN + 1)

static void on_signal(int signo, siginfo_t *info, void *context) {
    struct io_alarm *alarm = info->si_value.sival_ptr;
    if (info->si_code != SI_TIMER || alarm == NULL) return; /* not from our timer */
    int saved_errno = errno;
    alarm->ring(alarm->owner);
    errno = saved_errno;
}

bool io_alarm_make(struct io_alarm *alarm, void (*ring)(void *owner), void *owner) {
    struct sigaction action = {.sa_sigaction = on_signal, .sa_flags = SA_RESTART | SA_SIGINFO};
    *alarm = (struct io_alarm){.ring = ring, .owner = owner};
    sigemptyset(&action.sa_mask);
    if (sigaction(ALARM_SIGNAL, &action, NULL) != 0) return false;
    struct sigevent event;
    memset(&event, 0, sizeof(event));
    event.sigev_notify = SIGEV_THREAD_ID;
    event.sigev_signo = ALARM_SIGNAL;
    event.sigev_value.sival_ptr = alarm;
    event.sigev_notify_thread_id = gettid();
    alarm->made = timer_create(CLOCK_MONOTONIC, &event, &alarm->timer) == 0;
    return alarm->made;
}

void io_alarm_set(struct io_alarm *alarm, int64_t after_us) {
    if (after_us < 1) after_us = 1;
    struct itimerspec when = {.it_value = {after_us / 1000000, after_us % 1000000 * 1000}};
    timer_settime(alarm->timer, 0, &when, NULL);
}

/* The signal is directed at this thread, so a pending one is delivered before timer_delete returns, or
 * never. */
void io_alarm_deinit(struct io_alarm *alarm) {
    if (!alarm->made) return;
    timer_delete(alarm->timer);
    alarm->made = false;
}
