/* Keeps a process running while its log cannot be written, as on a disk that hangs.
 *
 * A thread writes the lines. The caller still waits for that write, so a line is in the file before the reply
 * that follows it. But once a caller has timed out, lines are queued without waiting until the thread has
 * caught up. */
#ifndef TORC_SERVICE_LOG_WRITER_H
#define TORC_SERVICE_LOG_WRITER_H

#include "common/base/log.h"

/* Call it for only one logger of a process, after any fork into the background. A logger with a sink is left
 * unchanged. */
void log_writer_start(struct logger *log);
/* Before _exit or exec: waits a second at most for the queued lines. */
void log_writer_flush(void);
/* For a crash report, which may take no lock: callers write their lines themselves from now on. */
void log_writer_bypass(void);

#endif
