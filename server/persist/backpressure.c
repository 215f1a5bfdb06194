/* See backpressure.h.
 *
 * The pace is a share of what is left, in bytes per second: so it ends at twice the maximum, and never gets
 * there. A single large value may exceed it, and the next ones pay for that, with a second at most. */
#include "server/persist/backpressure.h"
#include "common/base/list.h"

#define USED_UP_US   10000000 /* in so long the pace would use up what is left, if it stayed as it is */
#define TICK_US      5000
#define DEBT_US      1000000   /* longest wait for what others took too much */
#define AHEAD_US     50000     /* what nobody wrote meanwhile is not saved up */
#define LEFT_LEAST   64        /* a share of max: less than that, and the next writes would wait long */
#define CHUNKS_LEAST (1 << 20) /* some are in use whatever the maximum is */
#define STILL_US     10000000
#define SLOWEST      10 /* bytes per µs: longer for what is longer */

static int64_t left(int64_t bytes, int64_t max) {
    return 2 * max > bytes ? 2 * max - bytes : 0;
}

static int64_t paced(int64_t bytes, int64_t max, int64_t us) {
    return (int64_t)((double)left(bytes, max) * (double)us / USED_UP_US);
}

static void on_tick(struct io_timer *timer) {
    struct backpressure *s = LIST_OWNER(timer, struct backpressure, tick);
    if (s->bytes <= s->max) return;
    int64_t now_us = io_now_us(s->io);
    s->limit += paced(s->bytes, s->max, now_us - s->ticked_us);
    int64_t least = s->bytes - paced(s->bytes, s->max, DEBT_US),
            most = s->bytes + paced(s->bytes, s->max, AHEAD_US);
    if (s->limit < least) s->limit = least;
    if (s->limit > most) s->limit = most;
    if (left(s->bytes, s->max) == 0) s->limit = s->max;
    s->ticked_us = now_us;
    io_timer_set(s->io, timer, now_us + TICK_US);
}

void backpressure_init(struct backpressure *s, struct io *io) {
    *s = (struct backpressure){.io = io};
    io_timer_init(&s->tick, on_tick);
}

void backpressure_deinit(struct backpressure *s) {
    if (s->io) io_timer_cancel(s->io, &s->tick);
}

void backpressure_update(struct backpressure *s, int64_t bytes, int64_t max) {
    if (bytes < s->bytes || s->bytes == 0) s->shrunk_us = io_now_us(s->io);
    if (bytes <= max || s->bytes <= s->max) s->limit = max;
    s->bytes = bytes;
    s->max = max;
    if (bytes > max && !io_timer_is_set(&s->tick)) {
        s->ticked_us = io_now_us(s->io);
        io_timer_set(s->io, &s->tick, s->ticked_us + TICK_US);
    }
}

bool backpressure_blocks_writes(struct backpressure *s, int64_t bytes, int64_t max) {
    return bytes > max && bytes > s->limit;
}

const char *backpressure_abort_reason(const struct backpressure *s, int64_t bytes, int64_t max,
                                      int64_t longest) {
    int64_t least = max / LEFT_LEAST, still_us = io_now_us(s->io) - s->shrunk_us;
    static const char stands[] = "its buffers are full and the disk stands still";
    if (bytes <= CHUNKS_LEAST) return bytes > max && still_us > STILL_US ? stands : NULL;
    if (left(bytes, max) > least) return NULL;
    if (left(bytes - longest, max) > least) return still_us > STILL_US + longest / SLOWEST ? stands : NULL;
    return "its buffers took twice the memory that snapshot-buffer-max allows: the disk is too slow";
}
