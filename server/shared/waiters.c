/* The sessions whose GUARD SHARE waits until a sentinel reports that the other members have the change. */
#include "common/base/mem.h"
#include "server/shared/shared_int.h"

#define TIMEOUT_MS 3000

static void free_reply(struct wait *w) {
    buf_deinit(w->owner);
    mem_free(w->owner);
}

static void on_timeout(struct wait *w) {
    wait_answer(w,
                "UNCONFIRMED One server has made the change, but no sentinel has confirmed that the others "
                "have it. They get it when a sentinel reaches them; run 'torc-ctl check'");
}

void shared_waiters_add(struct shared *sh, struct call *call, struct buf *reply) {
    struct buf *kept = mem_alloc(sizeof(*kept));
    *kept = *reply;
    *reply = (struct buf){0};
    struct wait how = {WAIT_FOR_SENTINELS, .owner = kept, .queue = &sh->waiters, .ended = free_reply,
                       .timed_out = on_timeout};
    wait_set_deadline(wait_begin(call->keyspace, call->session, how), call->now_ms + TIMEOUT_MS, 0);
}

void shared_waiters_answer(struct shared *sh) {
    if (sh->store.error)
        wait_answer_all(&sh->waiters, "UNCONFIRMED The change is in force, but a server cannot store it; run "
                                      "'torc-ctl check'");
    WAIT_EACH(w, &sh->waiters) {
        const struct buf *reply = w->owner;
        struct resp_mark before = resp_mark(&w->session->reply);
        resp_raw(&w->session->reply, reply->ptr, reply->len);
        wait_answered(w, before);
    }
}
