/* Requests that may take long and cannot be cut into slices: those that run scripts.
 *
 *      exec_run_request ─► a stack of its own ─► dispatch … script … exec_yield ─┐
 *              ▲                                                                      │
 *              └────────────── the loop goes on; everybody else is told BUSY ◄────────┘
 *      loop: exec_resume_yielded ─► … the script goes on, until it ends or steps aside again
 *
 * So a script of any length, also one within EXEC, stays one request: what follows it (its unit, the commit
 * gate, statistics, its reply) is done by the same code in the same order. While it is aside its unit is
 * open, and nothing but this request changes data; its time stands still. */
#include "common/base/fiber.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/exec/exec_int.h"
#include "server/keyspace/waiting.h"

void yield_init(struct yield_state *a) {
    *a = (struct yield_state){0};
}

void yield_deinit(struct yield_state *a) {
    must(!a->suspended);
    if (a->fiber) fiber_destroy(&a->fiber);
}

void exec_allow_yield(struct exec *x) {
    x->yield.allowed = true;
}

bool exec_may_yield(const struct exec *x) {
    return x->yield.fiber && fiber_inside(x->yield.fiber) &&
           !(x->yield.call.session->flags & SESSION_PRIMARY);
}

bool exec_has_yielded(const struct exec *x) {
    return unlikely(x->yield.suspended) && !fiber_inside(x->yield.fiber);
}

bool exec_session_has_yielded(const struct exec *x, const struct session *s) {
    return x->yield.suspended && x->yield.call.session == s;
}

bool exec_is_listening(const struct exec *x) {
    return x->yield.listens && !(x->yield.call.session->flags & SESSION_CLOSE_NOW);
}

bool exec_listener_is_orphaned(const struct exec *x) {
    return exec_has_yielded(x) && x->yield.listens && !exec_is_listening(x);
}

void exec_stop_listening(struct exec *x) {
    x->yield.listens = false;
}

/* --- on the main stack --- */

static void run(void *arg) {
    struct exec *x = arg;
    exec_dispatch(x, &x->yield.call);
}

/* The request's words and hashes die with the turn. */
static void keep_words(struct yield_state *a) {
    struct call *call = &a->call;
    size_t bytes = (size_t)call->argc * sizeof(struct slice);
    for (int i = 0; i < call->argc; i++)
        bytes += call->argv[i].len;
    a->words = mem_alloc(bytes);
    char *at = (char *)(a->words + call->argc);
    for (int i = 0; i < call->argc; i++) {
        if (call->argv[i].len) memcpy(at, call->argv[i].ptr, call->argv[i].len);
        a->words[i] = (struct slice){at, call->argv[i].len};
        at += call->argv[i].len;
    }
    call->argv = a->words;
    call->hashes = (struct key_hashes){NULL, 0, 1, 0, NULL};
}

void yield_run(struct exec *x, struct call *call) {
    struct yield_state *a = &x->yield;
    if (!a->allowed || a->suspended) {
        exec_dispatch(x, call);
        return;
    }
    if (a->fiber == NULL) a->fiber = fiber_create();
    a->call = *call;
    if (likely(fiber_run(a->fiber, run, x))) return;
    keep_words(a);
    a->suspended = true;
    if (!a->listens) a->call.session->flags |= SESSION_BLOCKED;
    exec_look_at_switches(x);
}

/* True: it is done. */
static bool go_on(struct exec *x) {
    struct yield_state *a = &x->yield;
    struct session *s = a->call.session;
    must(a->suspended);
    s->flags &= ~(uint32_t)SESSION_BLOCKED;
    bool done = fiber_resume(a->fiber);
    if (!done) {
        if (!a->listens) s->flags |= SESSION_BLOCKED;
        return false;
    }
    x->running = NULL;
    a->suspended = false;
    mem_free(a->words);
    a->words = NULL;
    exec_look_at_switches(x);
    session_output_pending(s);
    return true;
}

void exec_resume_yielded(struct exec *x) {
    struct session *s = x->yield.call.session;
    if (!go_on(x)) return;
    if (s->ops && s->ops->resume) s->ops->resume(s);
    if (waiting_ready(x->keyspace)) blocking_serve(x);
}

void yield_deliver_request(struct exec *x, const struct slice *argv, int argc) {
    x->yield.heard = argv;
    x->yield.heard_count = argc;
    go_on(x);
}

/* --- on its own --- */

bool exec_listen(struct exec *x, const struct slice **argv, int *argc) {
    struct yield_state *a = &x->yield;
    a->heard = NULL;
    a->listens = true;
    exec_yield(x);
    a->listens = false;
    *argv = a->heard;
    *argc = a->heard_count;
    return a->heard != NULL;
}

void exec_yield(struct exec *x) {
    struct yield_state *a = &x->yield;
    struct keyspace *ks = x->keyspace;
    const struct session *running = x->running;
    const struct call *current = x->current;
    int64_t now_ms = ks->now_ms, slept_ms = ks->slept_ms;
    bool paused = ks->paused;
    ks->paused = true; /* nothing expires */
    x->running = NULL;
    x->current = NULL;
    fiber_yield(a->fiber);
    keyspace_set_now(ks, now_ms);
    ks->slept_ms = slept_ms;
    ks->paused = paused;
    x->running = running;
    x->current = current;
}
