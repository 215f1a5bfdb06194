/* Keeps a group from flapping when its primary stalls again and again. After a needless failover, the
 * sentinel tolerates more silence than down-after-milliseconds for a while. A refused connection still
 * counts as a failure at once. Each sentinel learns this by itself, and forgets it when it restarts. */
#ifndef TORC_SENTINEL_STALLS_H
#define TORC_SENTINEL_STALLS_H

#include <stdint.h>

/* Zero-initialised at first. */
struct stalls {
    int64_t extra_us, since_us; /* the extra time, and when it began to decay */
    bool helped;                /* the extra time has outlasted a stall since it last grew */
    /* Needless failovers that will grant no extra time, and the number that this count last started from. */
    unsigned ignored, penalty;
};

/* The time that is added to down-after-milliseconds now. */
int64_t stalls_extra_us(const struct stalls *s, int64_t now_us);
/* The primary was silent for longer than the configured limit, and only the extra time saved it. */
void stalls_outlasted(struct stalls *s, int64_t now_us);
/* A failover was started because of a silence of `silence_us`, and the same process has now returned.
 * `limit_us` is the configured limit on silence. `replaced` says that it had lost its role by then. */
void stalls_returned(struct stalls *s, int64_t silence_us, int64_t limit_us, bool replaced, int64_t now_us);

#endif
