/* The sessions whose GUARD SHARE waits until a sentinel reports that the other members have the change. */
#include "common/base/mem.h"
#include "server/shared/shared_int.h"

#define TIMEOUT_US 3000000

struct waiter {
    struct link link;
    struct session *session; /* borrowed */
    struct buf reply;
    int64_t until_us;
};

static void waiter_destroy(struct waiter *w) {
    list_remove(&w->link);
    buf_deinit(&w->reply);
    mem_free_sized(w, sizeof(*w));
}

static struct waiter *oldest(const struct shared *sh) {
    return list_empty(&sh->waiters) ? NULL : LIST_OWNER(sh->waiters.next, struct waiter, link);
}

static void answer(struct waiter *w, const char *error) {
    struct session *s = w->session;
    struct resp_mark before = resp_mark(&s->reply);
    if (error)
        resp_error(&s->reply, error);
    else
        resp_raw(&s->reply, w->reply.ptr, w->reply.len);
    waiter_destroy(w);
    session_answered(s, before);
}

static void on_timeout(struct io_timer *timer) {
    struct shared *sh = LIST_OWNER(timer, struct shared, timeout);
    struct waiter *w;
    while ((w = oldest(sh)) && w->until_us <= io_now_us(sh->parts.io))
        answer(w, "UNCONFIRMED One server has made the change, but no sentinel has confirmed that the others "
                  "have it. They get it when a sentinel reaches them; run 'torc-ctl check'");
    if (w) io_timer_set(sh->parts.io, timer, w->until_us);
}

void shared_waiters_add(struct shared *sh, struct session *s, struct buf *reply) {
    struct waiter *w = mem_zalloc(sizeof(*w));
    w->session = s;
    w->reply = *reply;
    *reply = (struct buf){0};
    w->until_us = io_now_us(sh->parts.io) + TIMEOUT_US;
    list_init(&w->link);
    list_append(&sh->waiters, &w->link);
    s->flags |= SESSION_BLOCKED;
    io_timer_set(sh->parts.io, &sh->timeout, oldest(sh)->until_us);
}

void shared_waiters_answer(struct shared *sh) {
    const char *error = sh->store.error
                            ? "UNCONFIRMED The change is in force, but a server cannot store it; run "
                              "'torc-ctl check'"
                            : NULL;
    for (struct waiter *w; (w = oldest(sh));)
        answer(w, error);
    io_timer_cancel(sh->parts.io, &sh->timeout);
}

void shared_waiters_session_gone(void *owner, struct session *s) {
    struct shared *sh = owner;
    LIST_FOR(at, next, &sh->waiters) {
        struct waiter *w = LIST_OWNER(at, struct waiter, link);
        if (w->session == s) waiter_destroy(w);
    }
}

void shared_waiters_init(struct shared *sh) {
    list_init(&sh->waiters);
    io_timer_init(&sh->timeout, on_timeout);
}

void shared_waiters_deinit(struct shared *sh) {
    io_timer_cancel(sh->parts.io, &sh->timeout);
    for (struct waiter *w; (w = oldest(sh));)
        waiter_destroy(w);
}
