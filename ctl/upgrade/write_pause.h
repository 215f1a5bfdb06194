/* A server of release 0.3.0 or older runs the waiting requests once more after its last snapshot, and
 * acknowledges writes that no file has. A primary without a successor must therefore stop with paused writes.
 *
 *      a short pause ─► its commits end ─► a long pause and SHUTDOWN RESTART, in one packet
 *
 * So an interrupted torc-ctl leaves either a pause that soon ends, or a server that restarts by itself. The
 * pause also holds transactions across shards, whose locks and commit records are then in the snapshot. */
#ifndef TORC_CTL_UPGRADE_WRITE_PAUSE_H
#define TORC_CTL_UPGRADE_WRITE_PAUSE_H

#include "ctl/core/link.h"

#define WRITE_PAUSE_LONG_MS "86400000" /* it must outlast any snapshot, and ends with the process */

/* `release` is as version_release gives it. */
bool write_pause_is_needed(const char *release);
/* Changes nothing. This and the next function leave the reason for a failure in link->why. */
bool write_pause_is_allowed(struct ctl_link *link);
/* The long pause is only queued. Queue the shutdown before the event loop runs again. */
bool write_pause_begin(struct ctl_link *link);
/* For a shutdown that has failed. */
void write_pause_end(struct ctl_link *link);

#endif
