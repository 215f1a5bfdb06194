/* Pauses run the event loop, so that all links keep working meanwhile. */
#include "ctl/core/wait.h"
#include "common/base/num.h"

#define PAUSE_SHARE   5 /* a pause is this fraction of the time waited */
#define PAUSE_MAX_MS  200
#define TELL_AFTER_MS 1000

static void on_time(struct io_timer *timer) {}

static void pause_for(struct io *io, int64_t ms) {
    struct io_timer timer;
    io_timer_init(&timer, on_time);
    io_timer_set(io, &timer, io_now_refresh(io) + ms * 1000);
    while (io_timer_is_set(&timer))
        io_turn(io, 100000);
}

void ctl_sleep(struct ctl_link *l, int64_t ms) {
    pause_for(l->io, ms);
}

bool ctl_wait_is_last(const struct ctl_wait *w) {
    return w->stalled_ms >= w->limit_ms;
}

bool ctl_wait_next(struct ctl_wait *w) {
    if (w->looks && ctl_wait_is_last(w)) return false;
    if (w->looks) pause_for(w->io, num_clamp(w->waited_ms / PAUSE_SHARE + w->looks, 1, PAUSE_MAX_MS));
    int64_t now_ms = io_now_refresh(w->io) / 1000;
    if (w->looks++ == 0) w->began_ms = w->progress_ms = now_ms;
    w->previous_waited_ms = w->waited_ms;
    w->waited_ms = now_ms - w->began_ms;
    w->stalled_ms = now_ms - w->progress_ms;
    return true;
}

void ctl_wait_progress(struct ctl_wait *w) {
    w->progress_ms = io_now_us(w->io) / 1000;
    w->stalled_ms = 0;
}

bool ctl_wait_tells(struct ctl_wait *w) {
    if (w->has_told || w->waited_ms < TELL_AFTER_MS) return false;
    return w->has_told = true;
}

bool ctl_wait_every(const struct ctl_wait *w, int64_t interval_ms) {
    return w->waited_ms / interval_ms > w->previous_waited_ms / interval_ms;
}

const struct buf *ctl_command_despite(struct ctl_link *l, enum error_code code, const struct texts *words) {
    const struct buf *reply = NULL;
    CTL_WAIT(w, l, CTL_WAIT_BRIEF_MS) {
        reply = ctl_command_texts(l, words, 0);
        if (!ctl_is_error(reply, code)) break;
    }
    return reply;
}
