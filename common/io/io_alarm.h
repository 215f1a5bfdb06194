/* A one-shot timer that interrupts a thread, for code that cannot poll a clock, such as a user's script.
 *
 * `ring` runs as a signal handler on the thread that created the alarm, at any point of its work. It may only
 * set flags and set the alarm again. */
#ifndef TORC_IO_ALARM_H
#define TORC_IO_ALARM_H

#include <stdint.h>
#include <time.h>

struct io_alarm {
    void (*ring)(void *owner);
    void *owner;
    timer_t timer;
    bool made;
};

/* Creates an alarm for the calling thread. Returns false, with errno set, if no timer is available. */
bool io_alarm_make(struct io_alarm *alarm, void (*ring)(void *owner), void *owner);
/* Sets the alarm to fire after `after_us` (at least 1), replacing any earlier setting. */
void io_alarm_set(struct io_alarm *alarm, int64_t after_us);
void io_alarm_deinit(struct io_alarm *alarm); /* safe if it was never created */

#endif
