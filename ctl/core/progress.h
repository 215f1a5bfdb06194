/* Shows the progress of long work, with its rate and the remaining time. On a terminal it is a bar that is
 * redrawn in place. Otherwise it is a plain line each second, or with --json an object on a line of its own.
 */
#ifndef TORC_CTL_PROGRESS_H
#define TORC_CTL_PROGRESS_H

#include "ctl/core/ctl.h"

enum progress_unit { PROGRESS_BYTES, PROGRESS_KEYS, PROGRESS_SLOTS };

struct progress {
    enum { PROGRESS_BAR, PROGRESS_LINES, PROGRESS_JSON } style;
    const char *label; /* borrowed */
    enum progress_unit unit;
    uint64_t done, total; /* total 0: unknown */
    uint64_t done_at_start, done_when_shown;
    int64_t began_us, shown_us;
    double rate; /* units per second, smoothed */
};

/* `done` is not 0 if the work began earlier. All times come from one clock, such as io_now_us. */
void progress_begin(struct progress *p, const struct ctl *c, const char *label, enum progress_unit unit,
                    uint64_t done, uint64_t total, int64_t now_us);
/* May be called as often as is convenient; it prints only when an update is due. */
void progress_update(struct progress *p, uint64_t done, uint64_t total, int64_t now_us);
/* Prints the last state with the average rate. Call it before printing anything else, also after a failure.
 */
void progress_end(struct progress *p, int64_t now_us);

#define PROGRESS_TEXT_MAX 32
/* Writes an amount such as "12.5 MB" or "340 keys" to `out`, and returns it. */
const char *progress_amount(enum progress_unit unit, uint64_t amount, char out[PROGRESS_TEXT_MAX]);

#endif
