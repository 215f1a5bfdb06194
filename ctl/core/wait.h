/* The one way in which torc-ctl waits for a state: it looks, pauses, and looks again until a limit.
 *
 *      CTL_WAIT(w, link, CTL_WAIT_MS) {
 *          if (has_joined(link)) return true;
 *          if (ctl_wait_tells(&w)) ctl_say(c, "Waiting for the replica.\n");
 *      }
 *      return ctl_error(c, "the replica has not joined");
 *
 * The first look is at once, and the last one begins after the limit has passed. The pauses grow with the
 * time waited, so that a short wait ends promptly and a long one costs the servers little. */
#ifndef TORC_CTL_WAIT_H
#define TORC_CTL_WAIT_H

#include "ctl/core/link.h"

#define CTL_WAIT_BRIEF_MS 5000  /* for news to spread, or for one failover */
#define CTL_WAIT_MS       20000 /* for the sentinels to carry out a change */
#define CTL_WAIT_FOREVER  INT64_MAX

struct ctl_wait {
    struct io *io;
    int64_t limit_ms; /* for `stalled_ms` */
    /* As the current look began: the time since the first look, and since the last progress. */
    int64_t waited_ms, stalled_ms;
    unsigned looks; /* including the current one */
    int64_t began_ms, progress_ms, previous_waited_ms;
    bool has_told;
};

#define CTL_WAIT(w, link, limit)                                                                             \
    for (struct ctl_wait w = {.io = (link)->io, .limit_ms = (limit)}; ctl_wait_next(&(w));)

/* Returns whether to look again, after a pause. */
bool ctl_wait_next(struct ctl_wait *w);
/* The awaited work has advanced, so the limit counts from now. */
void ctl_wait_progress(struct ctl_wait *w);
bool ctl_wait_is_last(const struct ctl_wait *w);
/* True once, when the wait has become long enough to tell the operator of it. */
bool ctl_wait_tells(struct ctl_wait *w);
/* True in the first look after each multiple of the interval. */
bool ctl_wait_every(const struct ctl_wait *w, int64_t interval_ms);

/* Sends a command, and repeats it for a short time while the reply is an error with this code. */
const struct buf *ctl_command_despite(struct ctl_link *l, enum error_code code, const struct texts *words);
/* For an interval that is the purpose itself, as between two samples. */
void ctl_sleep(struct ctl_link *l, int64_t ms);

#endif
