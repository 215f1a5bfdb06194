/* watchdog-period: logs the stack of a loop that has not turned for so long, once per stall. It belongs to
 * the process, as signals do. */
#ifndef TORC_OBSERVE_WATCHDOG_H
#define TORC_OBSERVE_WATCHDOG_H

#include <stdint.h>
#include <time.h>

/* Zero-initialised. */
struct watchdog {
    int period_ms; /* that the timer was set for; 0: it is off */
    int64_t fed_us;
    timer_t timer; /* exists while it is on */
};

/* After each turn; with a period of 0 before the loop is left. SIGALRM must be handled (stack_log_on_alarm).
 */
void watchdog_feed(struct watchdog *w, int period_ms, int64_t now_us);

#endif
