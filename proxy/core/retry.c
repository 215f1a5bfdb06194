/* Retries wait in one list per thread, sorted by due time, with one timer. The pause doubles from 1 ms to
 * 64 ms: a slot map usually reaches all servers quickly, and a slow change should not be polled hard. */
#include "proxy/core/retry.h"

#define PAUSE_US      1000
#define DOUBLINGS_MAX 6

static void arm(struct thread *t) {
    if (!list_empty(&t->retries))
        io_timer_set(t->io, &t->retry_timer, LIST_OWNER(t->retries.next, struct retry, link)->due_us);
}

static void on_due(struct io_timer *timer) {
    struct thread *t = LIST_OWNER(timer, struct thread, retry_timer);
    int64_t now_us = io_now_us(t->io);
    while (!list_empty(&t->retries)) {
        struct retry *retry = LIST_OWNER(t->retries.next, struct retry, link);
        if (retry->due_us > now_us) break;
        list_remove(&retry->link);
        retry->run(t, retry);
    }
    arm(t);
}

void retry_init(struct thread *t) {
    list_init(&t->retries);
    io_timer_init(&t->retry_timer, on_due);
}

void retry_end(struct thread *t) {
    io_timer_cancel(t->io, &t->retry_timer);
    LIST_DRAIN(struct retry, retry, &t->retries, link) {
        retry->run(t, retry);
    }
}

void retry_in(struct thread *t, struct retry *retry, int64_t pause_us,
              void (*run)(struct thread *t, struct retry *retry)) {
    struct link *at = t->retries.prev;
    retry->run = run;
    retry->due_us = io_now_us(t->io) + pause_us;
    while (at != &t->retries && LIST_OWNER(at, struct retry, link)->due_us > retry->due_us)
        at = at->prev;
    list_insert_after(at, &retry->link);
    arm(t);
}

void retry_after(struct thread *t, struct retry *retry, unsigned tries,
                 void (*run)(struct thread *t, struct retry *retry)) {
    retry_in(t, retry, PAUSE_US << (tries < DOUBLINGS_MAX ? tries : DOUBLINGS_MAX), run);
}

struct retry *retry_take(struct thread *t, uint64_t serial) {
    LIST_EACH(struct retry, retry, &t->retries, link) {
        if (retry->serial != serial) continue;
        list_remove(&retry->link);
        return retry;
    }
    return NULL;
}

bool retry_is_over(const struct thread *t, int64_t since_us) {
    return t->closing || io_now_us(t->io) - since_us > (int64_t)t->conf->request_timeout_ms * 1000;
}
