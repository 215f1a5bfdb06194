/* Rate limit for writes while a buffer is over its maximum (see backpressure.h).
 *
 * The allowed rate, in bytes per second, is a fixed fraction of the headroom that remains below twice the
 * maximum. The buffer therefore approaches that bound without reaching it. A single large value may exceed
 * the rate; the following writes make up for it by waiting, for at most a second. */
#include "server/persist/backpressure.h"
#include "common/base/list.h"

#define USED_UP_US           10000000 /* time in which the current rate would use up the headroom */
#define TICK_US              5000
#define DEBT_US              1000000   /* longest wait to make up for an earlier excess */
#define AHEAD_US             50000     /* unused allowance accumulates for at most this long */
#define HEADROOM_MIN_DIVISOR 64        /* with less headroom than max / this, writes would wait too long */
#define CHUNK_BYTES_MIN      (1 << 20) /* a few chunks are in use however small the maximum is */
#define STALL_US             10000000
#define DISK_RATE_MIN        10 /* bytes per µs that a disk is expected to write at least */

static int64_t headroom(int64_t bytes, int64_t max) {
    return 2 * max > bytes ? 2 * max - bytes : 0;
}

static int64_t allowance(int64_t bytes, int64_t max, int64_t us) {
    return (int64_t)((double)headroom(bytes, max) * (double)us / USED_UP_US);
}

static void on_tick(struct io_timer *timer) {
    struct backpressure *s = LIST_OWNER(timer, struct backpressure, tick);
    if (s->bytes <= s->max) return;
    int64_t now_us = io_now_us(s->io);
    s->limit += allowance(s->bytes, s->max, now_us - s->ticked_us);
    int64_t least = s->bytes - allowance(s->bytes, s->max, DEBT_US),
            most = s->bytes + allowance(s->bytes, s->max, AHEAD_US);
    if (s->limit < least) s->limit = least;
    if (s->limit > most) s->limit = most;
    if (headroom(s->bytes, s->max) == 0) s->limit = s->max;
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
    int64_t least = max / HEADROOM_MIN_DIVISOR, stalled_us = io_now_us(s->io) - s->shrunk_us;
    static const char stalled[] = "its buffers are full and the disk stands still";
    if (bytes <= CHUNK_BYTES_MIN) return bytes > max && stalled_us > STALL_US ? stalled : NULL;
    if (headroom(bytes, max) > least) return NULL;
    if (headroom(bytes - longest, max) > least)
        return stalled_us > STALL_US + longest / DISK_RATE_MIN ? stalled : NULL;
    return "its buffers took twice the memory that snapshot-buffer-max allows: the disk is too slow";
}
