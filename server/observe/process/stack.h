/* Writes a thread's stack trace to the log. */
#ifndef TORC_OBSERVE_STACK_H
#define TORC_OBSERVE_STACK_H

#include "common/base/log.h"

/* Logs the caller's stack, one line per frame. Does not allocate, so a signal handler may call it. */
void stack_log(struct logger *log);

/* Makes `kill -ALRM` log the main thread's stack and have no other effect. The logger is borrowed until
 * stack_ignore_alarm. */
void stack_log_on_alarm(struct logger *log);
void stack_ignore_alarm(void);

#endif
