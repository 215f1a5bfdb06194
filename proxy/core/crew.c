/* An inbox is a stack of calls that others push to by compare-and-swap; its thread takes all of it at once
 * and turns it round, so that calls come in the order in which they were sent. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "proxy/core/thread.h"
#include "proxy/core/watermarks.h"

static void deliver(struct thread *to, struct crew_call *call) {
    struct crew_inbox *inbox = &to->inbox;
    call->next = __atomic_load_n(&inbox->newest, __ATOMIC_RELAXED);
    while (!__atomic_compare_exchange_n(&inbox->newest, &call->next, call, true, __ATOMIC_SEQ_CST,
                                        __ATOMIC_RELAXED)) {
    }
    if (__atomic_load_n(&inbox->open, __ATOMIC_SEQ_CST)) io_waker_fire(&inbox->waker);
}

/* Runs it as far as it goes on this thread, then sends it on. */
static void run(struct thread *t, struct crew_call *call) {
    const struct crew *crew = t->crew;
    while (call->at < call->end && crew->threads[call->at] == t) {
        if (!call->visit(t->members[call->to], call)) return;
        call->at++;
    }
    struct thread *next = call->at < call->end ? crew->threads[call->at] : call->origin;
    if (next == t)
        call->done(call);
    else
        deliver(next, call);
}

static struct crew_call *take_all(struct crew_inbox *inbox) {
    struct crew_call *newest = __atomic_exchange_n(&inbox->newest, NULL, __ATOMIC_ACQ_REL), *oldest = NULL;
    while (newest) {
        struct crew_call *next = newest->next;
        newest->next = oldest;
        oldest = newest;
        newest = next;
    }
    return oldest;
}

static void on_wake(struct io_waker *waker) {
    struct thread *t = LIST_OWNER(waker, struct thread, inbox.waker);
    for (struct crew_call *call = take_all(&t->inbox), *next; call; call = next) {
        next = call->next;
        run(t, call);
    }
}

/* A call that was pushed before the waker was there is found now; one that is pushed later fires it. */
void crew_open(struct thread *t) {
    for (unsigned i = 0; i < CREW_MEMBERS; i++)
        must(t->members[i]);
    io_waker_init(t->io, &t->inbox.waker, on_wake);
    __atomic_store_n(&t->inbox.open, true, __ATOMIC_SEQ_CST);
    if (__atomic_load_n(&t->inbox.newest, __ATOMIC_SEQ_CST)) io_waker_fire(&t->inbox.waker);
}

void crew_end(struct crew *crew) {
    for (unsigned i = 0; i < crew->count; i++)
        crew->threads[i]->ended = true;
    for (unsigned i = 0; i < crew->count; i++)
        for (struct crew_call *call = take_all(&crew->threads[i]->inbox), *next; call; call = next) {
            next = call->next;
            call->done(call);
        }
    watermarks_destroy(&crew->watermarks);
}

void crew_start(struct thread *t, struct crew_call *call, unsigned first, unsigned count) {
    must(first + count <= t->crew->count);
    call->origin = t;
    call->at = first;
    call->end = first + count;
    run(t, call);
}

static void free_call(struct crew_call *call) {
    mem_free(call);
}

void crew_visit_all(struct thread *t, struct crew_call *call, enum crew_member to, crew_visitor *visit,
                    void (*done)(struct crew_call *call)) {
    *call = (struct crew_call){.to = to, .visit = visit, .done = done ? done : free_call};
    crew_start(t, call, 0, t->crew->count);
}

void crew_visit(struct thread *t, unsigned thread, struct crew_call *call, enum crew_member to,
                crew_visitor *visit, void (*done)(struct crew_call *call)) {
    *call = (struct crew_call){.to = to, .visit = visit, .done = done ? done : free_call};
    crew_start(t, call, thread, 1);
}

void crew_go_on(struct thread *t, struct crew_call *call) {
    call->at++;
    run(t, call);
}
